-- Tells whether the holder has its hold.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
--
-- Replies  1                     held
--          {0, holder, left, 0}  not held: who has it ('': nobody known), and for how many ms

return lost() or 1
