-- The common start of acquire.lua and resume.lua. It turns away late calls, and abstains during a quarantine.
--
-- KEYS with the restart guard,    ARGV[1] holder
-- the record, its :last and       ARGV[2] number of names
-- :asked; then the holder's       ARGV[3] TTL of the locks, ms
-- tombstone, all fence counters,  ARGV[4] the client's clock, µs
-- all reservations, all locks,    ARGV[5] minimum TTL of the counters, ms; 0: they never expire
-- all lines, all seats, all       ARGV[6] terms of the restart guard, see record.lua; '': it is off
-- copies                          ARGV[7] how long the locks can stay, ms
--
-- Replies  {-1}                    refused: this holder has rolled back, so the call is late
--          {-2, left, ago, known}  no vote: quarantined for another left ms, and for ago ms so far; known is 2 if the
--                                  quarantine is resolved, 1 if the master may be new, otherwise 0

local holder, names, ttl, stamp, counterTTL, terms, stays = unpack(ARGV, 1, 7)
names = tonumber(names)
local guard = terms ~= '' and {record = KEYS[1], last = KEYS[2], asked = KEYS[3]}
local tombstone = guard and 4 or 1

-- Offsets in KEYS: the lock of name i is KEYS[locks + i].
local counters = tombstone
local reservations = counters + names
local locks = reservations + names
local lines = locks + names
local seats = lines + names
local copies = seats + names

-- MGET treats a key of another type as missing, and the TTLs are valid, so nothing can fail once the locks are set.
local values = redis.call('MGET', unpack(KEYS, 1, reservations + names))
if values[tombstone] then
  return {-1}
end
local now, micros = clock()
local abstention = guard and silent(guard, values[1], terms, micros, stamp)
if abstention then
  return abstention
end

-- draw draws a number from the fence counters, after the locks are taken.
local function draw()
  local highest = 0
  for i = 1, names do
    highest = math.max(highest, tonumber(values[counters + i]) or 0)
  end
  local number, value = nextNumber(highest, stamp, micros)
  for i = 1, names do
    keep(KEYS[counters + i], value, counterTTL)
  end
  if guard then
    note(guard.last, values[2], now, stays)
  end
  return number
end

