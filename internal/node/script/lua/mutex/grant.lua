-- The common start of acquire.lua and resume.lua. It refuses late calls, and abstains during a quarantine.
--
-- Replies  CODE_TOMBSTONED, CODE_QUARANTINED

local holder, names, ttl, clientMicros, counterTTL, policy, lifetime = unpack(ARGV, 1, 7)
names = tonumber(names)
local guard = policy ~= '' and {record = KEYS[1], horizon = KEYS[2], detectedAt = KEYS[3]}
local tombstone = guard and 4 or 1

-- Offsets in KEYS: the lock of name i is KEYS[locks + i].
local counters = tombstone
local reservations = counters + names
local locks = reservations + names
local queues = locks + names
local waiters = queues + names
local copies = waiters + names

-- MGET treats a key of another type as missing, and the TTLs are valid, so nothing can fail once the locks are set.
local values = redis.call('MGET', unpack(KEYS, 1, reservations + names))
if values[tombstone] then
  return {CODE_TOMBSTONED}
end
local now, micros = clock()
local abstention = guard and checkQuarantine(guard, values[1], policy, micros, clientMicros)
if abstention then
  return abstention
end

-- drawNumber draws a number from the fence counters, after the locks are taken.
local function drawNumber()
  local highest = 0
  for i = 1, names do
    highest = math.max(highest, tonumber(values[counters + i]) or 0)
  end
  local number, value = nextNumber(highest, clientMicros, micros)
  for i = 1, names do
    storeCounter(KEYS[counters + i], value, counterTTL)
  end
  if guard then
    extendHorizon(guard.horizon, values[2], now, lifetime)
  end
  return number
end
