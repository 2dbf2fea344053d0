-- For all scripts that use a master's record about itself; script.go puts this file in front of them. The record shows
-- whether the master remembers all its locks. It is one string, which never expires:
--
-- 'ID'                    the process with this run_id remembers all its locks
-- 'ID KIND SINCE LENGTH'  it may have forgotten locks from before SINCE, in µs by this master's clock, so it is silent.
--                         KIND is 'told' if the other masters have said when the last of these locks ends: LENGTH ms after
--                         SINCE. Before that, it is 'new' if the client that noticed it had never met any master, or 'old'
--
-- RECORD:asked is SINCE by the clock of the client that noticed it. Until the quarantine is resolved, its age is
-- measured by both clocks, as many hosts set theirs a little after they have booted.
--
-- RECORD:last is described in last.lua. keys is a table of these three keys: record, asked and last.
--
-- terms are 'KIND LENGTH' of this client, or '' if it has no restart guard. stamp is its clock, in µs.

-- since returns for how many ms the master has been silent, by the clock that says less. It returns nil if the master's
-- clock was set back. Less than a second does not count, as messages can overtake each other.
local function since(keys, start, micros, stamp)
  if micros - start < -1000000 then
    return nil
  end
  return math.max(0, math.floor(math.min(micros - start, stamp - (redis.call('GET', keys.asked) or 0)) / 1000))
end

-- age returns for how many µs this process has run, if it is certain that there was only a restart. It is certain if
-- the process was no replica, and still has the record of the process before it, or has written nothing at all.
-- Otherwise age returns 0. Redis counts its uptime in full seconds, which can be one too many.
local function age(record, now)
  local info = redis.pcall('INFO')
  local uptime, changes, saved = string.match(type(info) == 'string' and info or '', 'uptime_in_seconds:(%d+).-' ..
    'rdb_changes_since_last_save:(%d+).-rdb_last_save_time:(%d+).-role:master.-master_replid2:0+%s')
  if uptime and (record ~= '' or changes == '0' and saved + uptime <= now / 1000000 + 1) then
    return math.max(0, uptime - 1) * 1000000
  end
  return 0
end

-- judge returns the record as it has to be now. A master becomes silent if it has no record, or that of another
-- process, or if it cannot know for how long it has been silent, or if again is set. Then the second result is for how
-- many µs it should have been silent already. If this client has no right to know who the master is, the record is ''.
local function judge(keys, terms, micros, stamp, again)
  local info = redis.pcall('INFO', 'server')
  local id = type(info) == 'string' and string.match(info, 'run_id:(%x+)') or ''
  if id == '' or terms == '' then
    return id
  end
  local record = redis.call('GET', keys.record) or ''
  local start = string.match(record, ' (%d+) ')
  local known = string.match(record, '^%x*') == id
  if known and (not start or not again and since(keys, start, micros, stamp)) then
    return record
  end
  local ago = known and 0 or age(record, micros)
  local used = record ~= '' and not string.find(record, ' new ', 1, true) -- then it is not new, whoever asks
  return string.format('%s %s %.0f %s', id, used and 'old' or string.match(terms, '%a+'), micros - ago, string.match(terms, '%d+')), ago
end

-- meet changes the record to what it has to be now, and returns it. If nobody has kept RECORD:last so far, it assumes
-- that all locks end within LENGTH.
local function meet(keys, terms, micros, stamp, again)
  local record, ago = judge(keys, terms, micros, stamp, again)
  if ago then
    redis.call('SET', keys.record, record)
    redis.call('SET', keys.asked, string.format('%.0f', stamp - ago))
    redis.call('SET', keys.last, '0', 'NX')
  elseif terms ~= '' and record ~= '' then
    redis.call('SET', keys.last, string.format('%.0f', micros / 1000 + string.match(terms, '%d+')), 'NX')
  end
  return record
end

-- resolve stores a record that ends the quarantine, or says when it ends.
local function resolve(keys, record)
  redis.call('SET', keys.record, record)
  redis.call('DEL', keys.asked)
end

-- silent returns the answer to an acquire if this master must not vote yet, otherwise nil. It does not check whether
-- the record belongs to this process: clients do so when they connect. Doing it here would cost as much as the acquire
-- itself.
local function silent(keys, record, terms, micros, stamp)
  local id, kind, start, length = string.match(record or meet(keys, terms, micros, stamp), '^(%x+) (%a+) (%d+) (%d+)$')
  if not id then
    return nil
  end
  local ago = since(keys, start, micros, stamp)
  if not ago then
    return silent(keys, nil, terms, micros, stamp)
  elseif kind == 'told' and ago >= tonumber(length) then
    resolve(keys, id)
    return nil
  end
  return {-2, math.max(0, length - ago), ago, kind == 'told' and 2 or kind == 'new' and 1 or 0}
end
