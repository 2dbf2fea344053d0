-- Takes the locks of all names if all are free, and draws a number from the fence counters in the same step. A holder
-- that has the locks already is granted them again, with a new number. If the acquire is refused, the waiter's ticket
-- is stored for every name. If it is granted, the ticket is removed.
--
-- KEYS the gone mark,     ARGV[1] holder
-- then all fence          ARGV[2] TTL of the locks, ms
-- counters, all           ARGV[3] floor of the number: the client's clock, µs
-- reservations, all       ARGV[4] least TTL of the counters, ms; 0: they never expire
-- locks, all lines, all   ARGV[5] mode: U, or F if it is fair and granted in order only
-- seats, all copies       ARGV[6] waiter; '': no ticket
--                         ARGV[7] state of its ticket: new if no node has seen it, drawn, or settled if the number counts
--                         ARGV[8] number of its ticket; 0: draw one
--                         ARGV[9] channel of its client
--
-- If the client has the restart guard, see record.lua:
-- in front the record,    ARGV[10] terms
-- its :last and :asked    ARGV[11] how long the locks can stay, ms
--
-- Replies  n                                          granted: the number drawn, above 0
--          {0, holder, pttl, which, number, place}    refused: who has a lock, for how many ms (-1: for ever), and the index of
--                                                     its name; the ticket's number and place in line, or 0, 0
--          {3, left, which, number, place}            refused: somebody else comes first, for left ms at most
--          {-1}                                       refused: this holder has withdrawn, so the call is late
--          {-2, left, ago, known}                     no vote: it is silent for left ms, and has been for ago ms; known is 2 if
--                                                     the others have said for how long, 1 if it may be new, otherwise 0
--
-- This is the first part, which is enough for most acquires. The second part, acquire_waiting.lua, is for waiters and for
-- masters that may have forgotten locks. Its functions are defined after this part, as each definition costs time at every
-- run.

local gone = ARGV[10] and 4 or 1
local names = math.floor((#KEYS - gone) / 6)
local locks = gone + 2 * names

local holder, mode, waiter, state = ARGV[1], ARGV[5], ARGV[6], ARGV[7]
-- For MGET, a key that is no string is missing, and the TTLs were checked. So nothing can fail once the locks are set.
local seen = redis.call('MGET', unpack(KEYS, 1, locks))
if seen[gone] then
  return {-1}
end
local now, micros = clock()

-- take takes the locks of all names, or none. Then it returns the refusal.
local function take()
  for i = 1, names do
    local copy = copiesIn(KEYS[locks + 3 * names + i], now, holder)[1]
    if copy then
      return {0, copy.holder, copy.left, i - 1}
    end
  end
  for i = 1, names do
    local lock = KEYS[locks + i]
    if not redis.call('SET', lock, holder, 'NX', 'PX', ARGV[2]) then
      local other = redis.pcall('GET', lock)
      if other ~= holder then
        if i > 1 then
          redis.call('DEL', unpack(KEYS, locks + 1, locks + i - 1))
        end
        return type(other) == 'table' and other or {0, other, redis.call('PTTL', lock), i - 1}
      end
    end
  end
end

-- draw draws a number from the fence counters, after the locks are taken.
local function draw()
  local stamp = tonumber(ARGV[3])
  local number = stamp
  if math.abs(stamp - micros) > 1000000 then -- if the client's clock is off by more than a second, this node's counts
    number = micros
  end
  for i = 1, names do
    number = math.max(number, (tonumber(seen[gone + i]) or 0) + 1)
  end
  local text = number == stamp and ARGV[3] or number -- usually the text, as to format a number costs as much as a call
  for i = 1, names do
    keep(KEYS[gone + i], text, ARGV[4])
  end
  if gone > 1 then
    note(KEYS[2], seen[2], now, ARGV[11])
  end
  return number
end

-- If the mutex is not fair, nobody who waits comes first, unless a lock is reserved.
local remembers = gone == 1 or seen[1] and #seen[1] <= 40 -- otherwise the record is more than an id
local free, refusal = remembers and mode == 'U', nil
for i = 1, names do
  free = free and not seen[gone + names + i]
end
if free then
  refusal = take()
  if not refusal and (waiter == '' or state == 'new') then
    return draw()
  end
end

