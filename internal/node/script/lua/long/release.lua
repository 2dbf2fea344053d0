-- Runs a release, and removes the holder's index entries and copies. ttl is the rest of a minimum hold, which takes
-- their place. See step.lua.

local reply = step()
local now = clock()
local quarantine = string.match(redis.call('GET', record) or '', ' (%a+) ')
local released = 'released:' .. holder

for i, key in ipairs(names) do
  redis.call('ZREM', index, grant(key, former), grant(key, mode))
  local copied = dropCopies(key, now)
  if ttl > 0 and redis.pcall('GET', KEYS[i]) == released then
    retain(index, entry('grant', key, 'W ' .. released), now, ttl)
  elseif ttl > 0 and (copied or quarantine) then -- this master may have lost the lock that would have stayed
    addCopy(index, key, 'W ' .. released, now, ttl)
  end
  if quarantine and quarantine ~= 'told' then
    redis.call('HSET', tombstones, holder .. ' ' .. key, '')
    redis.call('PEXPIRE', tombstones, '60000')
  end
end
return reply
