-- What readers and writers have in common; script.go puts this file in front of reader.lua and writer.lua.
--
-- KEYS[1] gone mark       ARGV[1] holder
-- KEYS[2] fence counter   ARGV[2], ARGV[3], ARGV[4] not used
-- KEYS[3] line
-- KEYS[4] seats
-- KEYS[5] readers         ZSET  holder -> end of its hold, by this node's clock in ms
-- KEYS[6] writer          the holder
-- KEYS[7] copies          see copies.lua
-- KEYS[8] issued          see issued.lua

local holder = ARGV[1]
local readers, writer = KEYS[5], KEYS[6]
local now, micros = clock()
redis.call('ZREMRANGEBYSCORE', readers, '-inf', string.format('(%.0f', now)) -- remove holds that have ended

-- tell wakes those who can now get the lock: a writer if it is first in line and nobody has the lock, or all readers
-- before the first writer. all means that a writer has kept the readers out. Otherwise they were woken before.
local function tell(skip, all)
  if redis.call('EXISTS', writer) == 1 then
    return
  end
  local first = true
  eachTicket(KEYS[3], KEYS[4], now, function(waiter, mode, channel)
    if waiter ~= skip and (mode == 'R' and all or mode == 'W' and first and redis.call('EXISTS', readers) == 0) then
      wake(channel, waiter)
    end
    first = false
    return mode == 'W' or not all
  end)
end

-- writing returns the refusal because of another writer, or nil if there is none.
local function writing()
  local other = redis.call('GET', writer)
  if other and other ~= holder then
    return {0, other, redis.call('PTTL', writer), 0}
  end
end

-- copied returns the refusal because of a copy, or nil. Those of readers count only if all is set.
local function copied(all)
  for _, copy in ipairs(copiesIn(KEYS[7], now, holder)) do
    if all or copy.mode == 'W' then
      return {0, copy.holder, copy.left, 0}
    end
  end
end

local function slot() return 0 end

-- settle does nothing, as a late acquire changes nothing that its holder has.
local function settle() end
