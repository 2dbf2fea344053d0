-- The rule for a reclaim, with which a holder restores its lock on a new server process. No majority has confirmed the
-- lease, so a rival may have had the lock here and released it. Every acquire draws a number from the fence counter, so
-- a missing lock is restored only if this process cannot have drawn the counter's number.
--
-- mark  STRING  the counter as the last reclaim has left it, so that other holders do not take that token for a rival's

-- mayRestore reports whether a missing lock may be restored. token is the holder's, and started is when the process
-- started, in µs. tombstone must not exist.
local function mayRestore(tombstone, counter, mark, token, started)
  -- A server that is out of memory accepts this no-op, and then the rest of the script. One that refuses all writes
  -- may accept a rival's before the holder's, so the holder must learn now that it has no lock.
  if type(redis.pcall('DEL', tombstone)) == 'table' then
    return false
  end
  local number, reclaimed = unpack(redis.call('MGET', counter, mark))
  return (tonumber(number) or 0) < started - MAX_SKEW_MICROS or number == token or number == reclaimed
end

-- markReclaimed follows a reclaim for which mayRestore was true, once the counter covers its token.
local function markReclaimed(counter, mark)
  redis.call('SET', mark, redis.call('GET', counter), 'PX', tostring(RECLAIM_MARK_TTL))
end
