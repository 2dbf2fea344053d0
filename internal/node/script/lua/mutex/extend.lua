-- Gives the locks their full TTL again, if the holder still has all of them. It never makes a lock's life shorter.
-- Otherwise a short extension after a longer one, whose answer was lost, could free a lock before the holder stops.
--
-- KEYS the lock of every  ARGV[1] holder
-- name, then the fence    ARGV[2] TTL of the locks, ms
-- counter of every name   ARGV[3] token of the lease: no counter will be lower
--                         ARGV[4] least TTL of the counters, ms; 0: they never expire
--
-- If the client has the restart guard:
-- at the end RECORD:last  ARGV[5] how long the locks can stay, ms
--
-- Replies  1                         extended
--          {0, holder, pttl, which}  refused: a lock is lost; who has it ('': nobody), for how many ms, and the index of its name

local names = math.floor(#KEYS / 2)
local lives = {}
for i = 1, names do
  local holder = redis.call('GET', KEYS[i])
  lives[i] = redis.call('PTTL', KEYS[i])
  if holder ~= ARGV[1] then
    return {0, holder or '', lives[i], i - 1}
  end
end
-- First, and even if it changes nothing: a server without memory lets a script go on if it has written something.
for i = 1, names do
  redis.call('PEXPIRE', KEYS[i], math.max(lives[i], ARGV[2]))
end
local seen = redis.call('MGET', unpack(KEYS, names + 1))
for i = 1, names do
  keep(KEYS[names + i], math.max(tonumber(seen[i]) or 0, tonumber(ARGV[3])), ARGV[4])
end
if ARGV[5] then
  note(KEYS[#KEYS], seen[names + 1], clock(), ARGV[5])
end
return 1
