-- What a reader has: an entry with its own end, next to those of other readers.
--
-- If the holder is the writer here, but asks as a reader, it was downgraded. Whatever it asks for, this makes it a reader.

local mine = redis.call('ZSCORE', readers, holder)

-- lengthen makes the hold last ttl ms from now, if that is longer.
local function lengthen(ttl)
  local last = math.max(now + ttl, tonumber(mine or 0))
  redis.call('ZADD', readers, string.format('%.0f', last), holder)
  if redis.call('PTTL', readers) < ttl then
    redis.call('PEXPIRE', readers, ttl)
  end
end

if not mine and redis.call('GET', writer) == holder then
  lengthen(redis.call('PTTL', writer))
  redis.call('DEL', writer)
  mine = redis.call('ZSCORE', readers, holder)
  tell(nil, true)
end

local function wakeNext(skip) tell(skip, false) end

local function granted() return mine end

local function mode() return 'R' end

local function blocked(waiter, settled) return writing() or copied(false) or before(waiter, settled, false) end

local take = lengthen

local rival = writing

local function drop() return redis.call('ZREM', readers, holder) == 1 end

local function lost()
  return not mine and (writing() or {0, '', -2, 0}) or nil
end

local function others() return redis.call('ZCARD', readers) - 1 end
