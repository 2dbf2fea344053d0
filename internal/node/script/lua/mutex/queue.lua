-- The rules by which a mutex passes to its waiters.
--
-- Uses     queue: eachTicket, wake

-- heartbeatAhead returns the ms left of the first ticket ahead of this waiter's, or nil if there is none. A ticket that
-- is not settled is behind all others.
local function heartbeatAhead(queue, waiters, now, waiter, settled)
  local left
  eachTicket(queue, waiters, now, function(other, _, _, heartbeat)
    if other ~= waiter then
      left = heartbeat
    end
    return other ~= waiter or settled
  end)
  return left
end

-- reservationBlocks reports whether a reservation keeps this waiter from taking the lock. It does not if the waiter is
-- ahead of its owner, so the first of several overlapping groups cannot be starved by those behind it.
local function reservationBlocks(queue, reservedFor, waiter)
  if not reservedFor or reservedFor == waiter then
    return false
  end
  local mine, other = redis.call('ZRANK', queue, waiter), redis.call('ZRANK', queue, reservedFor)
  return not mine or other and other < mine
end

-- wakeNext wakes the first waiter that can use a free lock. If that waiter has no subscription, it also wakes the next,
-- which can try when the reservation expires. A fair waiter can use the lock only if it is first in the queue.
--
-- reservation  optional: the key in which to reserve the lock for the waiter
-- skip         optional: a waiter not to wake
-- behind       optional: wake only waiters behind this one. A group that cannot use the lock passes it on like this,
--              so the lock only moves down the queue, and two groups cannot wake each other forever
local function wakeNext(queue, waiters, reservation, now, skip, behind)
  local woken, passed, skipped = 0, false, 0
  eachTicket(queue, waiters, now, function(waiter, mode, channel)
    if behind or waiter == skip or mode == 'F' and passed then
      if waiter == behind then
        behind = nil
      end
      passed, skipped = true, behind and 0 or skipped + 1
      return skipped > MAX_SKIPPED -- waiters further back find the lock by polling
    end
    if woken == 0 and reservation then
      redis.call('SET', reservation, waiter, 'PX', tostring(RESERVATION_TTL))
    end
    woken, passed = woken + 1, true
    return wake(channel, waiter) or woken == MAX_WOKEN
  end)
end
