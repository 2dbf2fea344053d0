-- Takes a hold if there is room for it, and draws a number from the fence counter in the same step. A holder that has
-- it already is granted it again, with a new number. If the acquire is refused, the waiter's ticket is stored. If it is
-- granted, the ticket is removed. All who wait here are served in order.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
-- ARGV[5] TTL of the hold, ms
-- ARGV[6] floor of the number: the client's clock, µs
-- ARGV[7] least TTL of the counter, ms; 0: it never expires
-- ARGV[8] waiter; '': no ticket
-- ARGV[9] state of its ticket: new if no node has seen it, drawn, or settled if the number counts
-- ARGV[10] number of its ticket; 0: draw one
-- ARGV[11] channel of its client
--
-- If the client has the restart guard, see record.lua:
-- KEYS[9] the record, KEYS[10] RECORD:last, KEYS[11] RECORD:asked
-- ARGV[12] terms
-- ARGV[13] how long the hold can stay, ms
--
-- Replies  {1, n, slot}                               granted: the number drawn, and the slot of a semaphore
--          {0, holder, left, more, number, place}     refused: who has it, for how many ms, 1 if others have it too; the
--                                                     ticket's number and place in line, or 0, 0
--          {3, left, 0, number, place}                refused: somebody else comes first, for left ms without a heartbeat
--          {-1}                                       refused: this holder has withdrawn, so the call is late
--          {-2, left, ago, known}                     no vote: it is silent for left ms, and has been for ago ms; known is 2 if
--                                                     the others have said for how long, 1 if it may be new, otherwise 0

local waiter, state = ARGV[8], ARGV[9]
local seen = redis.call('MGET', KEYS[1], KEYS[2], unpack(KEYS, 9))
if seen[1] then
  return {-1}
end
if KEYS[9] then
  local abstention = silent({record = KEYS[9], last = KEYS[10], asked = KEYS[11]}, seen[3], ARGV[12], micros, ARGV[6])
  if abstention then
    return abstention
  end
end
if not granted() then
  if state == 'settled' then
    join(KEYS[3], KEYS[4], now, micros, waiter, ARGV[10], mode(), ARGV[11])
  end
  local refusal = blocked(waiter, state == 'settled')
  if refusal then
    local number, place = 0, 0
    if waiter ~= '' then
      number, place = join(KEYS[3], KEYS[4], now, micros, waiter, ARGV[10], mode(), ARGV[11])
    end
    refusal[#refusal + 1] = number
    refusal[#refusal + 1] = place
    return refusal
  end
  take(tonumber(ARGV[5]))
end
if waiter ~= '' and state ~= 'new' then -- also if the holder was refused another slot
  leave(KEYS[3], KEYS[4], waiter)
end
local number = tonumber(ARGV[6])
if math.abs(number - micros) > 1000000 then -- if the client's clock is off by more than a second, this node's counts
  number = micros
end
local counter = tonumber(seen[2]) or 0
number = math.max(number, counter + 1)
advance(counter, number, ARGV[7])
if KEYS[10] then
  note(KEYS[10], seen[4], now, ARGV[13])
end
return {1, number, slot()}
