-- Gives the token to the holder and raises the fence counter to it, if the holder still has its hold. It refuses a token
-- that it may have given to another holder.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
-- ARGV[5] token
-- ARGV[6] least TTL of the counter, ms; 0: it never expires
--
-- If the client has the restart guard: KEYS[9] the record
--
-- Replies  1                     raised
--          {0, holder, left, 0}  refused: the hold is lost; who has it ('': nobody known), and for how many ms
--          {2, number, others}   refused: the counter, and how many others hold the name here

-- A quarantined master may have reloaded the hold from a file that lacks the latest tokens.
if KEYS[9] and string.find(redis.call('GET', KEYS[9]) or '', ' ', 1, true) then
  return {0, '', -2, 0}
end
local refusal = lost()
if refusal then
  return refusal
end
local counter, token = tonumber(redis.call('GET', KEYS[2])) or 0, tonumber(ARGV[5])
if counter < token then
  advance(counter, token, ARGV[6])
elseif not takeSkipped(ARGV[5]) then
  return {2, counter, others()}
end
return 1
