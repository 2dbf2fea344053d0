-- For all scripts that use a waiting room; script.go puts this file in front of them. A room has two keys:
--
-- line   ZSET  waiter -> number: the tickets. The lowest number comes first, and of equal ones the lowest waiter
-- seats  HASH  waiter -> 'BEAT MODE CHANNEL': the ticket lives until BEAT, by this node's clock in ms; MODE is U (mutex),
--              F (fair mutex), R (reader), W (writer), or a semaphore's number of permits; its client listens on CHANNEL
--              'last'    -> the highest number of any ticket. It stays when the ticket goes, as the waiter may come back
--              '*'       -> of a mutex: the holder because of which somebody was last refused
--              'permits' -> of a semaphore: the highest number of permits that any waiter has named
--              'readers' -> of a read-write lock: all tickets with a lower number belong to readers
--
-- After an eviction or a restart, half of a room may be missing, or all of it. A ticket without a seat is dead.

-- leave removes a ticket.
local function leave(line, seats, waiter)
  redis.call('ZREM', line, waiter)
  redis.call('HDEL', seats, waiter)
end

-- overdue is how many ms of its heartbeat a ticket must have left to count. If it has less, it has missed one, and its
-- waiter may be dead. All steps pass over such tickets, except acquire: there, nobody may overtake a ticket that lives.
local overdue = 0

-- eachTicket calls visit for each live ticket, in order, until visit returns true. It removes dead tickets on the way.
-- It starts at rank from, or at 0.
local function eachTicket(line, seats, now, visit, from)
  from = from or 0
  local last = from -- first one, then eight at a time
  while true do
    local waiters = redis.call('ZRANGE', line, from, last)
    if #waiters == 0 then
      return
    end
    for i, seat in ipairs(redis.call('HMGET', seats, unpack(waiters))) do
      local beat, mode, channel = string.match(seat or '', '^(%d+) (%S+) (.*)$')
      if not beat or tonumber(beat) < now then
        leave(line, seats, waiters[i])
      elseif beat - now >= overdue and visit(waiters[i], mode, channel, beat - now, from) then
        return
      else
        from = from + 1
      end
    end
    last = from + 7
  end
end

local function newSeat(now, mode, channel) return string.format('%.0f %s %s', now + 3000, mode, channel) end

-- join stores a ticket and its heartbeat. It returns the ticket's number, and its place from 1. blocker is the holder
-- that refused it, or nil.
local function join(line, seats, now, micros, waiter, number, mode, channel, blocker)
  local last = redis.call('HGET', seats, 'last') or '0'
  if number == '0' then
    number = redis.call('ZSCORE', line, waiter) or string.format('%.0f', math.max(last + 1, micros))
  end
  redis.call('ZADD', line, number, waiter)
  if tonumber(number) > tonumber(last) then
    last = number
  end
  local seat = newSeat(now, mode, channel)
  if blocker then
    redis.call('HSET', seats, 'last', last, waiter, seat, '*', blocker)
  elseif tonumber(mode) and tonumber(mode) > tonumber(redis.call('HGET', seats, 'permits') or 0) then
    redis.call('HSET', seats, 'last', last, waiter, seat, 'permits', mode)
  elseif mode == 'W' and tonumber(number) < tonumber(redis.call('HGET', seats, 'readers') or 0) then
    redis.call('HSET', seats, 'last', last, waiter, seat, 'readers', number)
  else
    redis.call('HSET', seats, 'last', last, waiter, seat)
  end
  redis.call('PEXPIRE', line, '3000')
  redis.call('PEXPIRE', seats, '3000')
  return tonumber(number), redis.call('ZRANK', line, waiter) + 1
end

-- wake tells a waiter to try, and reports whether anybody has heard this. It also returns true if it cannot know: if
-- this client has no right to publish, or if the waiter may listen at another master of a cluster.
local function wake(channel, waiter)
  local heard = redis.pcall('PUBLISH', channel, waiter)
  if heard ~= 0 then
    return true
  end
  local info = redis.pcall('INFO', 'cluster')
  return type(info) == 'string' and string.find(info, 'cluster_enabled:1', 1, true) ~= nil
end
