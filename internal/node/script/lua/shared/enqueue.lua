-- Stores a waiter's ticket, or its heartbeat. If the ticket moves back in line, this wakes those who can now get the
-- lock.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
-- ARGV[5] waiter
-- ARGV[6] state: drawn, or settled if the number counts
-- ARGV[7] number; 0: draw one
-- ARGV[8] channel of its client
--
-- Replies  {1, number, place, free}  the ticket's number and place in line, from 1; free is 1 if an acquire would be granted
--                                    now

overdue = 1500
local before = redis.call('ZSCORE', KEYS[3], ARGV[5])
local number, place = join(KEYS[3], KEYS[4], now, micros, ARGV[5], ARGV[7], mode(), ARGV[8])
if before and tonumber(before) < number then -- it has let others pass
  wakeNext()
end
return {1, number, place, blocked(ARGV[5], ARGV[6] == 'settled', true) and 0 or 1}
