-- Takes the locks of all names if all are free, and draws a number from the fence counters in the same step. A holder
-- that has the locks already is granted them again, with a new number. A refusal stores the waiter's ticket for every
-- name, and a grant removes it. In addition to the arguments and replies of grant.lua:
--
-- ARGV[8]  mode: U, or F if it is fair and granted in FIFO order only
-- ARGV[9]  waiter; '': no ticket
-- ARGV[10] state of its ticket: new if no master has seen it, drawn, or settled if the number counts
-- ARGV[11] number of its ticket; 0: draw one
-- ARGV[12] channel of its client
--
-- Replies  n                                        granted: the number drawn, above 0
--          {0, holder, pttl, which, number, place}  refused: who has a lock, for how many ms (-1: forever), and the
--                                                   index of its name; the ticket's number and place in line, or 0, 0
--          {3, left, which, number, place}          refused: another waiter comes first, for left ms at most

local mode, waiter, state, ticket, channel = unpack(ARGV, 8, 12)

-- joinAll stores the ticket in every wait queue. In that of the refused name, it also notes who refused it.
local function joinAll(blocker, refused)
  local number, place = 0, 0
  for i = 1, names do
    local n, p = join(KEYS[lines + i], KEYS[seats + i], now, micros, waiter, ticket, mode, channel,
      i - 1 == refused and blocker or nil)
    number, place = math.max(number, n), math.max(place, p)
  end
  return number, place
end

-- first returns the refusal if another waiter comes first, otherwise nil.
local function first()
  for i = 1, names do
    if bars(KEYS[lines + i], values[reservations + i], waiter) then
      return {3, redis.call('PTTL', KEYS[reservations + i]), i - 1}
    end
  end
  if mode == 'U' then
    return nil
  end
  if state == 'settled' then
    joinAll()
  end
  for i = 1, names do
    local left = ahead(KEYS[lines + i], KEYS[seats + i], now, waiter, state == 'settled')
    if left then
      local other = redis.call('GET', KEYS[locks + i])
      return other and other ~= holder and {0, other, redis.call('PTTL', KEYS[locks + i]), i - 1} or {3, left, i - 1}
    end
  end
end

-- take takes the locks of all names, or takes none and returns the refusal.
local function take()
  for i = 1, names do
    local copy = copiesIn(KEYS[copies + i], now, holder)[1]
    if copy then
      return {0, copy.holder, copy.left, i - 1}
    end
  end
  for i = 1, names do
    local lock = KEYS[locks + i]
    if not redis.call('SET', lock, holder, 'NX', 'PX', ttl) then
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

local refusal = first() or take()
if refusal and refusal.err then
  return refusal
end

if refusal then
  local number, place = 0, 0
  if waiter ~= '' then
    number, place = joinAll(refusal[2], refusal[1] == 0 and refusal[4])
    for i = 1, names do
      if values[reservations + i] == waiter then -- it was woken, but cannot get all locks, so those behind it may try
        redis.call('DEL', KEYS[reservations + i])
        if redis.call('EXISTS', KEYS[locks + i]) == 0 then
          wakeNext(KEYS[lines + i], KEYS[seats + i], KEYS[reservations + i], now, nil, waiter)
        end
      end
    end
  end
  refusal[#refusal + 1] = number
  refusal[#refusal + 1] = place
  return refusal
end

if waiter ~= '' and state ~= 'new' then
  for i = 1, names do
    leave(KEYS[lines + i], KEYS[seats + i], waiter)
    if values[reservations + i] then
      redis.call('DEL', KEYS[reservations + i])
    end
  end
end
return draw()
