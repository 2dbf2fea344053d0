-- Restores the locks on a master that has lost some, after a majority has confirmed the lease. It sets all or none.
--
-- Replies  CODE_GRANTED, CODE_REFUSED, CODE_TOMBSTONED

local holder, names, ttl, token, counterTTL, lifetime = unpack(ARGV, 1, 6)
names = tonumber(names)
local tombstone = KEYS[1]
local locks, counters = 1, 1 + names -- offsets in KEYS
local horizon = counters + names + 1 -- index in KEYS, if there is a lifetime

local values = redis.call('MGET', tombstone, unpack(KEYS, counters + 1, lifetime and horizon or counters + names))
if values[1] then
  return {CODE_TOMBSTONED}
end
for i = 1, names do
  local other = redis.call('GET', KEYS[locks + i])
  if other and other ~= holder then
    return {CODE_REFUSED, other, redis.call('PTTL', KEYS[locks + i]), i - 1}
  end
end
for i = 1, names do
  redis.call('SET', KEYS[locks + i], holder, 'NX', 'PX', ttl)
  storeCounter(KEYS[counters + i], math.max(tonumber(values[1 + i]) or 0, tonumber(token)), counterTTL)
end
if lifetime then
  extendHorizon(KEYS[horizon], values[names + 2], clock(), lifetime)
end
return CODE_GRANTED
