-- A master's record shows whether it still has every lock that it granted. It is a string that never expires:
--
-- 'ID'                    the process with this run_id has lost no locks
-- 'ID KIND SINCE LENGTH'  it may have lost locks granted before SINCE (µs by its own clock), and is quarantined
--
-- KIND is 'told' once the quarantine is resolved: the other masters have reported that these locks end within LENGTH ms
-- of SINCE. Until then it is 'new' if the client that detected the loss had never had a vote, otherwise 'old'.
--
-- RECORD:asked is SINCE by that client's clock. The age of an unresolved quarantine is measured by both clocks, because
-- many hosts set theirs shortly after booting.
--
-- guard         a table of keys: record, detectedAt (RECORD:asked) and horizon (see horizon.lua)
-- policy        the calling client's 'KIND LENGTH', or '' if its restart guard is off
-- clientMicros  the calling client's clock

-- quarantineAge returns the age of the quarantine in ms, by the clock that shows less, or nil if the master's clock was
-- set back. It tolerates MAX_SKEW_MICROS, because messages can be reordered.
local function quarantineAge(guard, start, micros, clientMicros)
  if micros - start < -MAX_SKEW_MICROS then
    return nil
  end
  local detectedAt = redis.call('GET', guard.detectedAt) or 0
  return math.max(0, math.floor(math.min(micros - start, clientMicros - detectedAt) / 1000))
end

-- timeSinceRestart returns the uptime in µs if only a restart can have lost data, otherwise 0. That is certain if the
-- process was never a replica, and either has its predecessor's record or has written nothing. Redis reports its uptime
-- in whole seconds, which can be one too many.
local function timeSinceRestart(record, micros)
  local info = redis.pcall('INFO')
  local uptime, changes, saved = string.match(type(info) == 'string' and info or '', 'uptime_in_seconds:(%d+).-' ..
    'rdb_changes_since_last_save:(%d+).-rdb_last_save_time:(%d+).-role:master.-master_replid2:0+%s')
  if uptime and (record ~= '' or changes == '0' and saved + uptime <= micros / 1000000) then
    return math.max(0, uptime - 1) * 1000000
  end
  return 0
end

-- currentRecord returns what the record should be now, or '' if the client lacks permission for INFO. A quarantine
-- starts if the record is missing or belongs to another process. It starts over if its age is unknown or restart is
-- set. In these cases the second result is its initial age in µs.
local function currentRecord(guard, policy, micros, clientMicros, restart)
  local info = redis.pcall('INFO', 'server')
  local id = type(info) == 'string' and string.match(info, 'run_id:(%x+)') or ''
  if id == '' or policy == '' then
    return id
  end
  local record = redis.call('GET', guard.record) or ''
  local start = string.match(record, ' (%d+) ')
  local known = string.match(record, '^%x*') == id
  if known and (not start or not restart and quarantineAge(guard, start, micros, clientMicros)) then
    return record
  end
  local age = known and 0 or timeSinceRestart(record, micros)
  local used = record ~= '' and not string.find(record, ' new ', 1, true) -- a master with history is never new
  local kind = used and 'old' or string.match(policy, '%a+')
  return string.format('%s %s %.0f %s', id, kind, micros - age, string.match(policy, '%d+')), age
end

-- updateRecord stores and returns the current record. If no client has maintained the horizon, it assumes that all
-- locks end within LENGTH.
local function updateRecord(guard, policy, micros, clientMicros, restart)
  local record, age = currentRecord(guard, policy, micros, clientMicros, restart)
  if age then
    redis.call('SET', guard.record, record)
    redis.call('SET', guard.detectedAt, string.format('%.0f', clientMicros - age))
    redis.call('SET', guard.horizon, '0', 'NX')
  elseif policy ~= '' and record ~= '' then
    local length = string.match(policy, '%d+')
    redis.call('SET', guard.horizon, string.format('%.0f.%s', micros / 1000 + length, length), 'NX')
  end
  return record
end

-- resolveQuarantine stores a record that ends the quarantine, or says when it ends.
local function resolveQuarantine(guard, record)
  redis.call('SET', guard.record, record)
  redis.call('DEL', guard.detectedAt)
end

-- checkQuarantine returns the reply to an acquire if this master must not vote yet, otherwise nil. Clients verify that
-- the record belongs to this process when they connect; doing so here would double the cost of an acquire.
local function checkQuarantine(guard, record, policy, micros, clientMicros)
  record = record or updateRecord(guard, policy, micros, clientMicros)
  local id, kind, start, length = string.match(record, '^(%x+) (%a+) (%d+) (%d+)$')
  if not id then
    return nil
  end
  local age = quarantineAge(guard, start, micros, clientMicros)
  if not age then
    return checkQuarantine(guard, nil, policy, micros, clientMicros)
  elseif kind == 'told' and age >= tonumber(length) then
    resolveQuarantine(guard, id)
    return nil
  end
  local state = kind == 'told' and QUARANTINE_RESOLVED or kind == 'new' and QUARANTINE_NEW or QUARANTINE_OLD
  return {CODE_QUARANTINED, math.max(0, length - age), age, state}
end
