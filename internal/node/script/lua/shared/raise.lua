-- Issues the token to the holder and raises the fence counter to it, if the holder still has its hold. It refuses a
-- token that it may have issued to another holder.
--
-- Replies  CODE_GRANTED, CODE_REFUSED, CODE_OUTBID

local tokenText, counterTTL, guarded = ARGV[5], ARGV[6], ARGV[7] == '1'
local record = KEYS[9] -- if guarded

local refusal = guarded and checkRaise(record) or checkHeld()
if refusal then
  return refusal
end
local counter, token = tonumber(redis.call('GET', fence)) or 0, tonumber(tokenText)
if counter < token then
  advanceCounter(counter, token, counterTTL)
elseif not takeSkipped(counter, tokenText) then
  return {CODE_OUTBID, counter}
end
return CODE_GRANTED
