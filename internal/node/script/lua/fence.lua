-- For all scripts that use the fence counter; script.go puts this file in front of them.

-- keep stores value, a number or its text, in the counter. It never shortens the life of the counter, which becomes the
-- longer of what is left and ttl (ms, as text; '0': for ever). Text goes into the command as it is. To format a number
-- costs as much as a call. missing saves a call if the counter is known not to exist.
local function keep(counter, value, ttl, missing)
  local left = missing and -2 or redis.call('PTTL', counter) -- -1: no expiry, -2: no counter
  local text = value
  if type(value) == 'number' then
    text = string.format('%.0f', value) -- exact below 2^53; the default format is not
  end
  if ttl == '0' or left == -1 then
    redis.call('SET', counter, text)
  else
    redis.call('SET', counter, text, 'PX', left > tonumber(ttl) and left or ttl)
  end
end
