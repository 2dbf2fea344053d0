-- Makes the holder's locks last for ttl on a new server process, and restores those that are missing: all or none.
--
-- Uses     fence: storeCounter
-- Uses     reclaim: markReclaimed, mayRestore
-- KEYS     tombstone, locks, counters, marks
-- Replies  CODE_GRANTED, CODE_REFUSED, CODE_TOMBSTONED

local holder, names, ttl, token, counterTTL, started = unpack(ARGV, 1, 6)
names = tonumber(names)
local tombstone = KEYS[1]
local locks, counters, marks = 1, 1 + names, 1 + 2 * names -- offsets in KEYS

if redis.call('GET', tombstone) then
  return {CODE_TOMBSTONED}
end
local restorable = {}
for i = 1, names do
  local other = redis.call('GET', KEYS[locks + i])
  restorable[i] = mayRestore(tombstone, KEYS[counters + i], KEYS[marks + i], token, started)
  if other ~= holder and (other or not restorable[i]) then
    return {CODE_REFUSED, other or '', redis.call('PTTL', KEYS[locks + i]), i - 1}
  end
end
for i = 1, names do
  local lock, counter = KEYS[locks + i], KEYS[counters + i]
  redis.call('SET', lock, holder, 'PX', math.max(redis.call('PTTL', lock), tonumber(ttl)))
  storeCounter(counter, math.max(tonumber(redis.call('GET', counter)) or 0, tonumber(token)), counterTTL)
  if restorable[i] then
    markReclaimed(counter, KEYS[marks + i])
  end
end
return CODE_GRANTED
