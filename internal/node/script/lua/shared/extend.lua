-- Gives a hold its full TTL again, if the holder still has it. It never makes the hold shorter. Otherwise a short
-- extension after a longer one, whose answer was lost, could end the hold before the holder stops.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
-- ARGV[5] TTL of the hold, ms
-- ARGV[6] token of the lease: the counter will not be lower
-- ARGV[7] least TTL of the counter, ms; 0: it never expires
--
-- If the client has the restart guard:
-- KEYS[9] RECORD:last     ARGV[8] how long the hold can stay, ms
--
-- Replies  1                     extended
--          {0, holder, left, 0}  refused: the hold is lost; who has it ('': nobody known), and for how many ms

local refusal = lost()
if refusal then
  return refusal
end
redis.call('ZREM', KEYS[3], '') -- removes nothing: a server without memory lets a script go on if it has written something
lengthen(tonumber(ARGV[5]))
settle(ARGV[5])
cover(tonumber(ARGV[6]), ARGV[7])
if KEYS[9] then
  note(KEYS[9], redis.call('GET', KEYS[9]), now, ARGV[8])
end
return 1
