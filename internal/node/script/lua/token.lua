-- nextNumber returns the number that follows a fence counter, and the same as a value for keep. It is at least the
-- client's clock (stamp, µs as text), or this master's if they are more than a second apart.
local function nextNumber(counter, stamp, micros)
  local client = stamp + 0
  local number = client
  if client > micros + 1000000 or client < micros - 1000000 then
    number = micros
  end
  if counter >= number then
    number = counter + 1
  end
  return number, number == client and stamp or number -- formatting a number costs as much as a call
end

