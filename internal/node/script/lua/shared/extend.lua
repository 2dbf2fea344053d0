-- Resets the TTL of a hold, if the holder still has it. It never shortens a TTL: otherwise a short extension after a
-- longer one, whose reply was lost, could free the lock before the holder stops.
--
-- Replies  CODE_GRANTED, CODE_REFUSED

local ttl, token, counterTTL, lifetime = unpack(ARGV, 5, 8)
local horizon = KEYS[9] -- if there is a lifetime

local refusal = checkHeld()
if refusal then
  return refusal
end
redis.call('ZREM', queue, '') -- a no-op: a server that is out of memory lets a script continue after its first write
extendHold(tonumber(ttl))
pinSlot(ttl)
coverToken(tonumber(token), counterTTL)
if lifetime then
  extendHorizon(horizon, redis.call('GET', horizon), now, lifetime)
end
return CODE_GRANTED
