-- For all scripts of the mutex that use the waiting rooms of its names.

-- ahead returns how many ms of its heartbeat the first ticket before this waiter's has left, or nil if there is none. A
-- waiter whose number does not count yet is behind all others.
local function ahead(line, seats, now, waiter, settled)
  local left
  eachTicket(line, seats, now, function(other, mode, channel, beat)
    if other ~= waiter then
      left = beat
    end
    return other ~= waiter or settled
  end)
  return left
end

-- bars reports whether this waiter must not take a lock that is reserved for another one. It may if it comes first of
-- the two. So the first of all who want some of the same names cannot be kept out by those behind it.
local function bars(line, kept, waiter)
  if not kept or kept == waiter then
    return false
  end
  local mine, other = redis.call('ZRANK', line, waiter), redis.call('ZRANK', line, kept)
  return not mine or other and other < mine
end

-- wakeNext gives a free lock to the first ticket: it reserves the lock for 100 ms, and wakes the waiter. If nobody
-- hears this, it wakes the next one too, who can try after the 100 ms. It does not wake fair tickets behind another
-- one, as they cannot get the lock. It passes over skip, and over everybody up to behind if that is set. So a lock that
-- somebody cannot use only moves down the line, and this comes to an end.
local function wakeNext(line, seats, next, now, skip, behind)
  local told, passed, unwoken = 0, false, 0
  eachTicket(line, seats, now, function(waiter, mode, channel)
    if behind or waiter == skip or mode == 'F' and passed then
      if waiter == behind then
        behind = nil
      end
      passed, unwoken = true, behind and 0 or unwoken + 1
      return unwoken > 16 -- waiters further back find the lock by polling
    end
    if told == 0 and next then
      redis.call('SET', next, waiter, 'PX', '100')
    end
    told, passed = told + 1, true
    return wake(channel, waiter) or told == 8
  end)
end
