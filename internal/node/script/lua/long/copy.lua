-- Stores copies on a master whose quarantine is unresolved. A call without entries asks to start copying, and is
-- refused if another client was copying within the last second. That only saves work: copying twice is harmless.
--
-- KEYS[1] record            ARGV[1] the record that the client has seen
-- KEYS[2] RECORD:long       then the hold and the ms left of every entry
-- KEYS[3] RECORD:released
-- KEYS[4] RECORD:copying
-- then the key of every entry
--
-- Replies  1  stored
--          0  refused: the record has changed, or another client is copying

local entries, now = #KEYS - 4, clock()
if redis.call('GET', KEYS[1]) ~= ARGV[1] or entries == 0 and redis.call('GET', KEYS[4]) == ARGV[1] then
  return 0
end
prune(KEYS[2], now)
redis.call('SET', KEYS[4], ARGV[1], 'PX', '1000')
for i = 1, entries do
  local key, hold = KEYS[4 + i], ARGV[2 * i]
  if not redis.call('HGET', KEYS[3], string.match(hold, ' (.*)$') .. ' ' .. key) then
    addCopy(KEYS[2], key, hold, now, tonumber(ARGV[2 * i + 1]))
  end
end
return 1
