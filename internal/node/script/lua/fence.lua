-- storeCounter stores value, a number or its text, in a fence counter. The counter's TTL becomes the longer of its
-- current one and ttl (ms, as text; '0': no expiry). Text is cheaper, because formatting a number costs as much as a
-- call.
local function storeCounter(counter, value, ttl)
  local left = redis.call('PTTL', counter)
  local text = value
  if type(value) == 'number' then
    text = string.format('%.0f', value) -- exact below 2^53; the default format is not
  end
  if ttl == '0' or left == PTTL_PERSISTENT then
    redis.call('SET', counter, text)
  else
    redis.call('SET', counter, text, 'PX', left > tonumber(ttl) and left or ttl)
  end
end
