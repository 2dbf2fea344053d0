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

-- writerAhead returns the refusal if a writer's ticket comes first, otherwise nil. It resumes where the last search has
-- stopped, so each reader's ticket is visited about once.
local function writerAhead(waiter, settled)
  local line, seats = KEYS[3], KEYS[4]
  local searched = redis.call('HGET', seats, 'readers')
  local from = 0
  if searched then -- a writer of an earlier release can return without resetting the mark, and must not starve
    eachTicket(line, seats, now, function(_, mode)
      from = mode == 'W' and 0 or redis.call('ZCOUNT', line, '-inf', '(' .. searched)
      return true
    end)
  end
  if settled and redis.call('ZRANK', line, waiter) < from then
    return nil
  end
  local refusal, last
  eachTicket(line, seats, now, function(other, mode, _, beat)
    last, refusal = other, mode == 'W' and other ~= waiter and {3, beat, 0} or nil
    return refusal or settled and other == waiter
  end, from)
  if last and overdue == 0 then -- otherwise it may have passed over a writer
    redis.call('HSET', seats, 'readers', redis.call('ZSCORE', line, last))
  end
  return refusal
end

local function blocked(waiter, settled) return writing() or copied(false) or writerAhead(waiter, settled) end

local take = lengthen

local rival = writing

local function drop() return redis.call('ZREM', readers, holder) == 1 end

local function lost()
  return not mine and (writing() or {0, '', -2, 0}) or nil
end

local function others() return redis.call('ZCARD', readers) - 1 end
