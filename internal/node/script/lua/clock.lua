-- clock returns the time on this master's clock, in ms and in µs since the epoch.
local function clock()
  local time = redis.call('TIME')
  local micros = time[1] * 1000000 + time[2]
  return math.floor(micros / 1000), micros
end
