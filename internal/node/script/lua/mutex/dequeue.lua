-- Removes a waiter's ticket from the waiting room of every name. If a free lock was reserved for this waiter, or the
-- waiter was first in line for it, the next one gets it.
--
-- KEYS all reservations,  ARGV[1] waiter
-- then all locks, all
-- lines, all seats
--
-- Replies  1  the ticket is gone

local names = #KEYS / 4
local waiter = ARGV[1]
overdue = 1500
for i = 1, names do
  local next, lock, line, seats = KEYS[i], KEYS[names + i], KEYS[2 * names + i], KEYS[3 * names + i]
  local kept = redis.call('GET', next)
  local turn = kept == waiter or not kept and redis.call('ZRANK', line, waiter) == 0
  leave(line, seats, waiter)
  if kept == waiter then
    redis.call('DEL', next)
  end
  if turn and redis.call('EXISTS', lock) == 0 then
    wakeNext(line, seats, next, (clock()))
  end
end
return 1
