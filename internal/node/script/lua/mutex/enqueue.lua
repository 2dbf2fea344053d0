-- Stores a waiter's ticket, or its heartbeat, in the waiting room of every name. If the ticket moves back in line, this
-- wakes the waiter that is first now.
--
-- KEYS all reservations,  ARGV[1] waiter
-- then all locks, all     ARGV[2] mode: U or F
-- lines, all seats, all   ARGV[3] state: drawn, or settled if the number counts
-- copies                  ARGV[4] number; 0: draw one
--                         ARGV[5] channel of its client
--
-- Replies  {1, number, place, free}  the ticket's number and place in line, from 1, the highest of all names; free is 1 if
--                                    an acquire would be granted now

local names = #KEYS / 5
local waiter = ARGV[1]
local now, micros = clock()
overdue = 1500
local number, place, free = 0, 0, 1
for i = 1, names do
  local next, lock, line, seats = KEYS[i], KEYS[names + i], KEYS[2 * names + i], KEYS[3 * names + i]
  local before = redis.call('ZSCORE', line, waiter)
  local n, p = join(line, seats, now, micros, waiter, ARGV[4], ARGV[2], ARGV[5])
  number, place = math.max(number, n), math.max(place, p)
  if before and tonumber(before) < n and p > 1 and redis.call('EXISTS', lock) == 0 then -- it has let others pass
    wakeNext(line, seats, next, now)
  end
  if redis.call('EXISTS', lock) == 1 or bars(line, redis.call('GET', next), waiter) or copiesIn(KEYS[4 * names + i], now)[1] or
      ARGV[2] == 'F' and ahead(line, seats, now, waiter, ARGV[3] == 'settled') then
    free = 0
  end
end
return {1, number, place, free}
