-- nextNumber returns the number that follows a fence counter, and the same as a value for storeCounter. It is at least
-- the client's clock (clientMicros, as text), or this master's if they differ by more than MAX_SKEW_MICROS.
local function nextNumber(counter, clientMicros, micros)
  local client = clientMicros + 0
  local number = client
  if client > micros + MAX_SKEW_MICROS or client < micros - MAX_SKEW_MICROS then
    number = micros
  end
  if counter >= number then
    number = counter + 1
  end
  return number, number == client and clientMicros or number -- formatting a number costs as much as a call
end
