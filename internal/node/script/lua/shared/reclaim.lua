-- Makes a hold last for ttl on a new server process, and restores it if it is missing.
--
-- Uses     reclaim: markReclaimed, mayRestore
-- Uses     shared/layout: fence, tombstone
-- Uses     PRIMITIVE: checkHeld, checkRepair, extendHold, takeHold
-- Uses     shared/issued: coverToken
-- KEYS     marks
-- Replies  CODE_GRANTED, CODE_REFUSED, CODE_TOMBSTONED

local ttl, token, counterTTL, started = unpack(ARGV, 5, 8)
local mark = KEYS[9]

if redis.call('GET', tombstone) then
  return {CODE_TOMBSTONED}
end
local restorable = mayRestore(tombstone, fence, mark, token, started)
local missing = checkHeld()
if missing then
  local refusal = not restorable and missing or checkRepair()
  if refusal then
    return refusal
  end
  takeHold(ttl)
else
  extendHold(ttl)
end
coverToken(tonumber(token), counterTTL)
if restorable then
  markReclaimed(fence, mark)
end
return CODE_GRANTED
