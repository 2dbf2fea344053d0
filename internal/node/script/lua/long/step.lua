-- The script for a step of a long lock is this file, the ordinary script as the function step, and then update.lua or
-- release.lua. This file removes the keys and arguments that follow the ordinary ones:
--
-- KEYS the copies of every name,   ARGV the number of names
-- the record, RECORD:long,              the MODE of the hold: see copies.lua; -1: a slot that is not final
-- RECORD:released                       how long the step makes the lock last, ms; 0: it does not

local function pop(list)
  local last = list[#list]
  list[#list] = nil
  return last
end

local tombstones, index, record = pop(KEYS), pop(KEYS), pop(KEYS)
local ttl, mode, names = tonumber(pop(ARGV)), pop(ARGV), {}
for i = tonumber(pop(ARGV)), 1, -1 do
  names[i] = pop(KEYS)
end
local holder = ARGV[1]

-- The hold may be indexed under another mode: a permit can change its slot, and a reader may have been the writer.
local former = tonumber(mode) and redis.call('ZSCORE', KEYS[5], holder) or 'W'

local function grant(key, as) return entry('grant', key, as .. ' ' .. holder) end

-- dropCopies removes the holder's copies, and returns how many ms the longest had left, or nil if there was none.
local function dropCopies(key, now)
  local left
  for _, copy in ipairs(copiesIn(key, now)) do
    if copy.holder == holder then
      local hold = copy.mode .. ' ' .. holder
      redis.call('ZREM', key, hold)
      redis.call('ZREM', index, entry('copy', key, hold))
      left = copy.left
    end
  end
  return left
end

