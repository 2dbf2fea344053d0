-- Ends a hold, in whatever slot, and wakes those who can now get the lock. If a call of this holder may still arrive,
-- it leaves a mark, so that this call is refused.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
-- ARGV[5] life of the mark, ms; 0: no mark
-- ARGV[6] 1: leave the mark even if the hold was found, as more than one call may arrive late
--
-- If the waiter goes on waiting, its ticket is stored again where there was a hold:
-- ARGV[7] waiter
-- ARGV[8] number of its ticket; 0: draw one
-- ARGV[9] channel of its client
--
-- Replies  1                     released
--          {0, holder, left, 0}  refused: the holder did not have the hold, and has none now; who has it ('': nobody known), and
--                                for how many ms

overdue = 1500
local has = mine
local refusal = lost()
if has then
  drop()
  if redis.call('EXISTS', KEYS[5]) == 0 then
    redis.call('DEL', KEYS[8])
  end
  if ARGV[7] then
    join(KEYS[3], KEYS[4], now, micros, ARGV[7], ARGV[8], mode(), ARGV[9])
  end
  wakeNext(ARGV[7])
end
if ARGV[5] ~= '0' and (refusal or ARGV[6] == '1') then
  redis.call('SET', KEYS[1], '', 'PX', ARGV[5])
end
return refusal or 1
