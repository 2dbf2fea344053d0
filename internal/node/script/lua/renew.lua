-- Stores or renews many settled tickets of one client, in the wait queue of every name.
--
-- KEYS all lines, all seats   ARGV[1] mode of the tickets: see room.lua
--                             ARGV[2] channel of the client
--                             then the number and the waiter of every ticket, by rising number
--
-- Replies  1

local names, mode, channel = #KEYS / 2, ARGV[1], ARGV[2]
local now, micros = clock()
local seat, fields = newSeat(now, mode, channel), {}
for i = 4, #ARGV, 2 do
  fields[i - 3], fields[i - 2] = ARGV[i], seat
end
redis.call('ZREM', KEYS[1], '') -- a server that is out of memory lets a script continue after its first write
for i = 1, names do
  local line, seats = KEYS[i], KEYS[names + i]
  redis.call('ZADD', line, unpack(ARGV, 3))
  redis.call('HSET', seats, unpack(fields))
  -- The queue's own fields depend only on the lowest and the highest number.
  join(line, seats, now, micros, ARGV[4], ARGV[3], mode, channel)
  join(line, seats, now, micros, ARGV[#ARGV], ARGV[#ARGV - 1], mode, channel)
end
return 1
