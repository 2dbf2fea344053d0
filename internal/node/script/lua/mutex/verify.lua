-- Reports whether the holder has the locks, without changing them.
--
-- Replies  CODE_GRANTED, CODE_REFUSED

local holder, names = ARGV[1], tonumber(ARGV[2])

for i = 1, names do
  local lock = KEYS[i]
  local other = redis.call('GET', lock)
  if other ~= holder then
    return {CODE_REFUSED, other or '', redis.call('PTTL', lock), i - 1}
  end
end
return CODE_GRANTED
