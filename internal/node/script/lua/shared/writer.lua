-- What a writer has: the lock, alone.

local mine = redis.call('GET', writer) == holder

-- reading returns the refusal because of readers, until the last of them has ended. If there are none, it returns nil.
local function reading()
  local last = redis.call('ZRANGE', readers, -1, -1, 'WITHSCORES')
  return last[1] and {0, last[1], last[2] - now, redis.call('ZCARD', readers) > 1 and 1 or 0} or nil
end

local function wakeNext(skip) tell(skip, true) end

local function granted() return mine end

local function mode() return 'W' end

-- waiterAhead returns the refusal if another ticket comes first, otherwise nil.
local function waiterAhead(waiter, settled)
  local refusal
  eachTicket(KEYS[3], KEYS[4], now, function(other, _, _, beat)
    refusal = other ~= waiter and {3, beat, 0} or nil
    return refusal or settled
  end)
  return refusal
end

local function blocked(waiter, settled) return writing() or reading() or copied(true) or waiterAhead(waiter, settled) end

local function take(ttl) redis.call('SET', writer, holder, 'NX', 'PX', ttl) end

-- lengthen makes the hold last ttl ms from now, if that is longer.
local function lengthen(ttl)
  if redis.call('PTTL', writer) < ttl then
    redis.call('PEXPIRE', writer, ttl)
  end
end

local function rival() return writing() or reading() end

local function drop() return mine and redis.call('DEL', writer) == 1 end

local function lost()
  return not mine and (writing() or {0, '', -2, 0}) or nil
end

local function others() return 0 end
