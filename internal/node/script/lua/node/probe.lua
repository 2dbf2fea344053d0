-- Tells what kind of server this is. Changes nothing.
--
-- KEYS[1] record         ARGV[1] terms of the client: 'KIND LENGTH', or ''
-- KEYS[2] RECORD:asked   ARGV[2] the client's clock, µs
--
-- Replies  {s, µs, record, info}  the time on this node's clock; the record that an acquire of this client would leave now;
--                                '' for what this client has no right to know

local keys = {record = KEYS[1], asked = KEYS[2]}
local time = redis.call('TIME')
local info = redis.pcall('INFO')
return {tonumber(time[1]), tonumber(time[2]), (judge(keys, ARGV[1], time[1] * 1000000 + time[2], ARGV[2])), type(info) == 'string' and info or ''}
