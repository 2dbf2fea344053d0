-- Removes a ticket, and wakes the waiters that can now acquire.
--
-- Replies  CODE_GRANTED

local waiter = ARGV[5]

minHeartbeat = MIN_HEARTBEAT
dequeue(queue, waiters, waiter)
if redis.call('EXISTS', queue) == 1 then
  wakeNext()
end
return CODE_GRANTED
