-- Restores a hold on a master that has lost it, after a majority has confirmed the lease.
--
-- Replies  CODE_GRANTED, CODE_REFUSED, CODE_TOMBSTONED

local ttl, token, counterTTL, lifetime = unpack(ARGV, 5, 8)
local horizon = KEYS[9] -- if there is a lifetime

if redis.call('GET', tombstone) == '' then
  return {CODE_TOMBSTONED}
end
if checkHeld() then
  local refusal = checkRepair()
  if refusal then
    return refusal
  end
  takeHold(tonumber(ttl))
end
pinSlot(ttl)
coverToken(tonumber(token), counterTTL)
if lifetime then
  extendHorizon(horizon, redis.call('GET', horizon), now, lifetime)
end
return CODE_GRANTED
