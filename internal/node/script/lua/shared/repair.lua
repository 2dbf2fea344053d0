-- Gives a hold back to its holder on a node that has lost it, after a majority has confirmed it.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
-- ARGV[5] TTL of the hold, ms
-- ARGV[6] token of the lease: the counter will not be lower
-- ARGV[7] least TTL of the counter, ms; 0: it never expires
--
-- If the client has the restart guard:
-- KEYS[9] RECORD:last     ARGV[8] how long the hold can stay, ms
--
-- Replies  1                     the holder has it here
--          {0, holder, left, 0}  refused: who has it, and for how many ms
--          {-1}                  refused: this holder has withdrawn, so the call is late

if redis.call('GET', KEYS[1]) == '' then
  return {-1}
end
if lost() then
  local refusal = rival()
  if refusal then
    return refusal
  end
  take(tonumber(ARGV[5]))
end
settle(ARGV[5])
cover(tonumber(ARGV[6]), ARGV[7])
if KEYS[9] then
  note(KEYS[9], redis.call('GET', KEYS[9]), now, ARGV[8])
end
return 1
