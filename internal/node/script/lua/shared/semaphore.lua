-- What a holder of a semaphore has; script.go puts this file in front of the steps in this folder. Each slot from 0 to
-- permits - 1 has at most one holder.
--
-- KEYS[1] gone mark       ARGV[1] holder
-- KEYS[2] fence counter   ARGV[2] permits: how many slots there are for this holder, whatever there are for others
-- KEYS[3] line            ARGV[3] the slot; -1: any
-- KEYS[4] seats           ARGV[4] 1: an acquire gets this slot or none; 0: this one or the next free one;
--                                 2: like 0, but among few free slots, the one of its rank in the queue
-- KEYS[5] slots           ZSET  holder -> slot
-- KEYS[6] until           ZSET  holder -> end of its hold, by this node's clock in ms
-- KEYS[7] copies          see copies.lua
-- KEYS[8] issued          see issued.lua

local holder, permits, wanted = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local slots, ends = KEYS[5], KEYS[6]
local now, micros = clock()

if redis.call('EXISTS', slots, ends) == 1 then -- an eviction may leave only one of them
  redis.call('DEL', slots, ends)
end
while true do -- remove holds that have ended
  local dead = redis.call('ZRANGEBYSCORE', ends, '-inf', string.format('(%.0f', now), 'LIMIT', 0, 1000)
  if #dead == 0 then
    break
  end
  redis.call('ZREM', ends, unpack(dead))
  redis.call('ZREM', slots, unpack(dead))
end

local mine = tonumber(redis.call('ZSCORE', slots, holder))

local function vacant(slot) return redis.call('ZCOUNT', slots, slot, slot) == 0 end

local copies

-- copied returns the copies of other holders that occupy vacant slots, by slot. It reads them on first use.
local function copied()
  if not copies then
    copies = {}
    for _, copy in ipairs(copiesIn(KEYS[7], now, holder)) do
      if vacant(copy.mode) then
        copies[copy.mode] = copy
      end
    end
  end
  return copies
end

-- taken returns how many slots in a range have a holder or a copy.
local function taken(from, to)
  local count = redis.call('ZCOUNT', slots, from, to)
  for slot in pairs(copied()) do
    if from <= tonumber(slot) and tonumber(slot) <= to then
      count = count + 1
    end
  end
  return count
end

local function free(of) return of - taken(0, of - 1) end

-- firstFree returns the first free slot between from and to, or nil.
local function firstFree(from, to)
  local width = 1
  while from <= to do
    local last = math.min(from + width - 1, to)
    if taken(from, last) < last - from + 1 then
      if from == last then
        return from
      end
      to, width = last, math.floor((last - from + 1) / 2) -- the free slot is in here
    else
      from, width = last + 1, width * 2
    end
  end
end

-- held reports whether the holder has the slot that it asks for.
local function held() return mine and (mine == wanted or wanted < 0) end

-- granted reports whether a repeated acquire already has what it asks for. A copy in the same slot takes precedence: the
-- grant may have been reloaded from disk after it had moved on (I2).
local function granted()
  if not mine or mine ~= wanted and ARGV[4] == '1' then
    return false
  end
  for _, copy in ipairs(copiesIn(KEYS[7], now, holder)) do
    if tonumber(copy.mode) == mine then
      return false
    end
  end
  return true
end

-- mode returns how the holder's waiter waits.
local function mode() return ARGV[2] end

-- maxVisits is how many eligible tickets a step examines. Those behind are counted by rank, as if all were eligible. One
-- that is not only delays others until it reaches the front.
local maxVisits = 8

-- eachEligible calls visit for each live ticket that has a free slot, in order, until visit returns true. It passes the
-- ticket's place among these, from 1, and the number of its free slots, as waiters may name different numbers of permits.
-- If it stops at maxVisits, it returns how many tickets it has passed over.
local function eachEligible(visit)
  local place, units, passed = 0, {}, nil
  eachTicket(KEYS[3], KEYS[4], now, function(waiter, of, channel, beat, rank)
    units[of] = units[of] or free(tonumber(of) or 0)
    if units[of] <= 0 then
      return false
    elseif place == maxVisits then
      passed = rank - place
      return true
    end
    place = place + 1
    return visit(waiter, place, units[of], channel, beat)
  end)
  return passed
end

-- ahead returns how many eligible tickets come before this waiter's; it may stop counting at limit. It also returns how
-- much of its heartbeat the first of them has left.
local function ahead(waiter, settled, limit)
  local count, left = 0, -1
  local passed = eachEligible(function(other, _, _, _, beat)
    if other == waiter then
      return settled
    end
    count = count + 1
    left = count == 1 and beat or left
    return count >= limit
  end)
  if passed then
    local rank = redis.call('ZRANK', KEYS[3], waiter)
    count = (settled and rank or redis.call('ZCARD', KEYS[3]) - (rank and 1 or 0)) - passed
  end
  return count, left
end

-- wakeNext wakes the waiters that have a free slot now, but had none before. If all want the same number of permits,
-- this is one waiter.
local function wakeNext(skip)
  local most = free(tonumber(redis.call('HGET', KEYS[4], 'permits') or ARGV[2]))
  local passed = most > 0 and eachEligible(function(waiter, place, units, channel)
    if place == units and waiter ~= skip then
      wake(channel, waiter)
    end
    return place >= most
  end)
  if passed then
    eachTicket(KEYS[3], KEYS[4], now, function(waiter, _, channel)
      if waiter ~= skip then
        wake(channel, waiter)
      end
      return true
    end, passed + most - 1)
  end
end

-- inSlot returns the refusal because of the holder of a slot. If the slot is free, the refusal says so.
local function inSlot(slot)
  local other = redis.call('ZRANGEBYSCORE', slots, slot, slot)[1]
  return {0, other or '', other and redis.call('ZSCORE', ends, other) - now or -2, 0}
end

-- blocked returns the refusal of an acquire. It returns nil if the acquire may take a slot, and sets wanted to this
-- slot unless checkOnly is set.
local function blocked(waiter, settled, checkOnly)
  if ARGV[4] == '1' then
    local copy = copied()[ARGV[3]]
    if copy then
      return {0, copy.holder, copy.left, 0}
    elseif not vacant(wanted) then
      return inSlot(wanted)
    elseif mine then -- it is moved to this slot
      return nil
    end
  end
  local units = free(permits)
  if units <= 0 then
    local first = redis.call('ZRANGE', ends, 0, 0, 'WITHSCORES') -- the first to end
    local copy = copiesIn(KEYS[7], now, holder)[1]
    if copy and (not first[1] or copy.left < first[2] - now) then
      return {0, copy.holder, copy.left, permits > 1 and 1 or 0}
    end
    return {0, first[1], first[2] - now, redis.call('ZCARD', ends) > 1 and 1 or 0}
  end
  local before = settled and redis.call('ZRANK', KEYS[3], waiter) or redis.call('ZCARD', KEYS[3])
  if before >= units then -- some of these tickets may not count
    local left
    before, left = ahead(waiter, settled, units)
    if before >= units then
      return {3, left, 0}
    end
  end
  if ARGV[4] == '1' or checkOnly then
    return nil
  end
  if ARGV[4] == '2' and units <= maxVisits then -- with more free slots, the masters would rarely agree on a rank
    wanted = -1
    for _ = 0, before do
      wanted = firstFree(wanted + 1, permits - 1)
    end
  else
    wanted = math.max(wanted, 0)
    wanted = firstFree(wanted, permits - 1) or firstFree(0, wanted - 1)
  end
end

-- lengthen makes the hold last ttl ms from now, if that is longer.
local function lengthen(ttl)
  local last = math.max(now + ttl, tonumber(redis.call('ZSCORE', ends, holder) or 0))
  redis.call('ZADD', ends, string.format('%.0f', last), holder)
  if redis.call('PTTL', ends) < ttl then
    redis.call('PEXPIRE', ends, ttl)
    redis.call('PEXPIRE', slots, ttl)
  end
end

local function take(ttl)
  redis.call('ZADD', slots, wanted, holder)
  mine = wanted
  lengthen(ttl)
end

-- rival returns the refusal of a repair, or nil if there is room for it.
local function rival()
  if not mine and vacant(wanted) or mine == wanted then
    return nil
  end
  return inSlot(wanted)
end

-- settle makes the slot final. An acquire of this holder that comes after this is late, and would move the hold.
local function settle(ttl) redis.call('SET', KEYS[1], 'held', 'PX', ttl) end

-- drop removes what the holder has, in whatever slot. It reports whether there was anything.
local function drop()
  redis.call('DEL', KEYS[1])
  redis.call('ZREM', slots, holder)
  return redis.call('ZREM', ends, holder) == 1
end

-- lost returns the refusal if the holder does not have the slot, otherwise nil. If it has another slot, it gives that
-- one back, as this slot is not part of its lease.
local function lost()
  if held() then
    return nil
  end
  if mine then
    drop()
    mine = nil
    wakeNext()
  end
  return inSlot(wanted)
end

local function others() return redis.call('ZCARD', slots) - 1 end

local function slot() return mine end
