-- Reports a master's restart state, and optionally resolves its quarantine.
--
-- KEYS[1] record         ARGV[1] terms of the client: 'KIND LENGTH', or ''
-- KEYS[2] RECORD:last    ARGV[2] the client's clock, µs
-- KEYS[3] RECORD:asked   ARGV[3] 1: restart an unresolved quarantine that a client whose clock is ahead has begun.
-- KEYS[4] RECORD:long            Otherwise it would last until this client's clock has caught up
--
-- To resolve:            ARGV[4] the record that the client has seen; nothing happens if it has changed
--                        ARGV[5] in how many ms the quarantine ends; 0: at once
--
-- Replies  {record, ago, left, longest, behind, long}  see node.Memory; times are in ms

local keys, terms, stamp = {record = KEYS[1], last = KEYS[2], asked = KEYS[3]}, ARGV[1], ARGV[2]
local now, micros = clock()
if terms == '' then
  return {judge(keys, terms), 0, 0, 0, 0, 0}
end
prune(KEYS[4], now) -- first, so that a master that is out of memory accepts the connection

local behind = stamp - (redis.call('GET', keys.asked) or 0) < -1000000
local record = meet(keys, terms, micros, stamp, behind and ARGV[3] == '1')
local id, start, length = string.match(record, '^(%x+) %a+ (%d+) (%d+)$')
local ago = id and since(keys, start, micros, stamp) or 0
if id and record == ARGV[4] then
  -- ago may come from the client's clock. From here on only the master's counts, so SINCE has to match it.
  length = ago + ARGV[5]
  record = ARGV[5] == '0' and id or string.format('%s told %.0f %.0f', id, micros - ago * 1000, length)
  resolve(keys, record)
end

local ends, longest = horizon(redis.call('GET', keys.last) or '0', now)
local left = math.min(ends - now, longest + 1000) -- ends is too late if the clock was set back
left = math.max(0, left, id and length - ago or 0)
return {record, ago, left, longest, math.floor((stamp - micros) / 1000), redis.call('ZCARD', KEYS[4])}
