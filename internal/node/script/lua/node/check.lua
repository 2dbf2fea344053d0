-- Reports a master's restart state, and optionally resolves its quarantine.
--
-- restart   1: restart an unresolved quarantine that was detected by a client whose clock is ahead. Otherwise it would
--           last until this client's clock has caught up
-- expected  optional: resolve the quarantine if this is still the record
-- endsIn    with expected: in how many ms the quarantine ends; 0: at once
-- lifetime  with expected: the longest of the locks that this master may have lost
--
-- Replies  {record, age, remaining, longest, behind, indexed}  see node.RestartState; times are in ms

local guard, index = {record = KEYS[1], horizon = KEYS[2], detectedAt = KEYS[3]}, KEYS[4]
local policy, clientMicros, restart, expected, endsIn, lifetime = unpack(ARGV, 1, 6)

local now, micros = clock()
if policy == '' then
  return {currentRecord(guard, policy), 0, 0, 0, 0, 0}
end
-- This comes first, so that a master that is out of memory accepts the connection. It must not keep a client that lacks
-- the permission from detecting a restart.
pcall(removeExpired, index, now)

local behind = clientMicros - (redis.call('GET', guard.detectedAt) or 0) < -MAX_SKEW_MICROS
local record = updateRecord(guard, policy, micros, clientMicros, behind and restart == '1')
local id, start, length = string.match(record, '^(%x+) %a+ (%d+) (%d+)$')
local age = id and quarantineAge(guard, start, micros, clientMicros) or 0
local ends, longest = parseHorizon(redis.call('GET', guard.horizon), now)
if id and record == expected then
  -- age may come from the client's clock. From here on only the master's counts, so SINCE has to match it. The cap
  -- limits how much a clock that is set back can prolong the quarantine.
  local elapsed = math.min(age, 2 * MAX_ROUND_SPAN)
  length = age + endsIn
  record = endsIn == '0' and id or string.format('%s told %.0f %.0f', id, micros - elapsed * 1000, elapsed + endsIn)
  resolveQuarantine(guard, record)
  if endsIn ~= '0' then -- another restart replaces the record, so the horizon must cover the lost locks too
    ends, longest = math.max(ends, now + endsIn), math.max(longest, lifetime)
    storeHorizon(guard.horizon, ends, longest)
  end
end

local left = math.min(ends - now, longest + HORIZON_SLACK) -- ends is too late if the clock was set back
left = math.max(0, left, id and length - age or 0)
return {record, age, left, longest, math.floor((clientMicros - micros) / 1000), redis.call('ZCARD', index)}
