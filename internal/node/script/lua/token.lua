-- nextNumber returns the number that follows a fence counter, and the same as a value for storeCounter.
--
-- The number is at least the time in µs, so tokens keep increasing after a counter is lost. It uses the client's clock
-- (clientMicros, as text), because all masters then draw the same number, and the token needs no raise. A client whose
-- clock is off by more than MAX_SKEW_MICROS could drive the counter into the future, so this master's is used instead.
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
