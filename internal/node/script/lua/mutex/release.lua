-- Deletes the locks that the holder has, and wakes waiters. If a call of this holder may still arrive, it leaves a
-- tombstone that refuses the call. A lock with a minimum hold stays, but without its holder, so it cannot be extended.
--
-- KEYS all locks, all     ARGV[1] holder
-- reservations, all       ARGV[2] number of names
-- lines, all seats, and   ARGV[3] how long the locks still stay, ms; 0: delete them
-- the tombstone if it     ARGV[4] 1: the attempt was lost, so wake only those that were refused because of it
-- has a TTL               ARGV[5] TTL of the tombstone, ms; 0: leave none
--                         ARGV[6] 1: leave it even if all locks were found, as more than one call may arrive late
--
--                         If the waiter goes on waiting, its ticket is stored again where the lock is deleted:
--                         ARGV[7]  waiter
--                         ARGV[8]  mode of its ticket: U or F
--                         ARGV[9]  number of its ticket; 0: draw one
--                         ARGV[10] channel of its client
--
-- Replies  1                         released
--          {0, holder, pttl, which}  refused: the holder did not have all locks, and has none now; for the first of
--                                    these: who has it ('': nobody), for how many ms, and the index of its name

local holder, names, remaining, rollback, tombstoneTTL, always, waiter, mode, ticket, channel = unpack(ARGV)
names = tonumber(names)
local locks, reservations, lines, seats = 0, names, 2 * names, 3 * names -- offsets in KEYS
local tombstone = KEYS[seats + names + 1]

local refusal, waited = nil, {} -- indexes of the names with waiters
for i = 1, names do
  local lock = KEYS[locks + i]
  local other = redis.pcall('GET', lock) -- a key of another type must not stop the release of the others
  if other == holder then
    if remaining == '0' then
      redis.call('DEL', lock)
    else
      redis.call('PEXPIRE', lock, remaining) -- a server that is out of memory refuses SET as a script's first write
      redis.call('SET', lock, 'released:' .. holder, 'PX', remaining)
    end
    if waiter or redis.call('EXISTS', KEYS[lines + i]) == 1 then
      waited[#waited + 1] = i
    end
  elseif type(other) == 'table' then
    refusal = refusal or other
  elseif other ~= 'released:' .. holder then
    refusal = refusal or {0, other or '', redis.call('PTTL', lock), i - 1}
  end
end
if tombstoneTTL ~= '0' and (refusal or always == '1') then
  redis.call('SET', tombstone, '', 'PX', tombstoneTTL)
end
if #waited == 0 then
  return refusal or 1
end

local now, micros = clock()
overdue = 1500
for _, i in ipairs(waited) do
  if waiter then
    join(KEYS[lines + i], KEYS[seats + i], now, micros, waiter, ticket, mode, channel)
  end
  if rollback == '0' then
    wakeNext(KEYS[lines + i], KEYS[seats + i], remaining == '0' and KEYS[reservations + i] or nil, now)
  elseif redis.call('HGET', KEYS[seats + i], '*') == holder then
    wakeNext(KEYS[lines + i], KEYS[seats + i], nil, now, waiter)
  end
end
return refusal or 1
