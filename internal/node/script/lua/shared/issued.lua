-- Shared holders settle their tokens concurrently, so the fence counter may already have passed one. It is still
-- available if the counter has skipped it.
--
-- issued  ZSET  number -> number: every number given out from the lowest member to the highest. It exists only while
--               there are several holders, and covers the last two seconds' worth of numbers

local issued = KEYS[8]

local function decimal(number) return string.format('%.0f', number) end

-- advance moves the fence counter up from counter to number. retain is its least TTL, as for keep.
local function advance(counter, number, retain)
  local from, to = decimal(counter > 0 and counter or number), decimal(number) -- a lost counter has skipped nothing
  keep(KEYS[2], to, retain)
  if others() == 0 then
    return
  end
  if redis.call('ZSCORE', issued, from) then
    redis.call('ZREMRANGEBYSCORE', issued, '-inf', decimal(counter - 2000000))
  else -- another primitive or an earlier release has moved the counter, and may have given out any number on the way
    redis.call('DEL', issued)
  end
  redis.call('ZADD', issued, from, from, to, to)
  redis.call('PEXPIRE', issued, math.min(2000, redis.call('PTTL', KEYS[5])))
end

-- cover makes sure that the fence counter is at least token, and lives for at least retain.
local function cover(token, retain)
  local counter = tonumber(redis.call('GET', KEYS[2])) or 0
  if counter < token then
    advance(counter, token, retain)
  else
    keep(KEYS[2], counter, retain)
  end
end

-- takeSkipped gives out a number that the counter has skipped. It returns false for any other number.
local function takeSkipped(number)
  local below = redis.call('ZCOUNT', issued, '-inf', number)
  return below > 0 and below < redis.call('ZCARD', issued) and redis.call('ZADD', issued, number, number) == 1
end

