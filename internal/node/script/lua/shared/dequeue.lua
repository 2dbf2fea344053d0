-- Removes a waiter's ticket, and wakes those who can get the lock because of that.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
-- ARGV[5] waiter
--
-- Replies  1  the ticket is gone

overdue = 1500
leave(KEYS[3], KEYS[4], ARGV[5])
if redis.call('EXISTS', KEYS[3]) == 1 then
  wakeNext()
end
return 1
