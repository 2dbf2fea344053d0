-- The second part of acquire; the header is in acquire.lua. It is for masters that may have forgotten locks, and for
-- names that somebody waits for.

if not remembers then
  local abstention = silent({record = KEYS[1], last = KEYS[2], asked = KEYS[3]}, seen[1], ARGV[10], micros, ARGV[3])
  if abstention then
    return abstention
  end
end

local function next(i) return KEYS[gone + names + i] end
local function line(i) return KEYS[gone + 3 * names + i] end
local function seats(i) return KEYS[gone + 4 * names + i] end

-- joinAll stores the ticket in every room. In that of the refused name, it also notes who refused it.
local function joinAll(blocker, refused)
  local number, place = 0, 0
  for i = 1, names do
    local n, p = join(line(i), seats(i), now, micros, waiter, ARGV[8], mode, ARGV[9], i - 1 == refused and blocker or nil)
    number, place = math.max(number, n), math.max(place, p)
  end
  return number, place
end

-- first returns the refusal if somebody else comes first, otherwise nil.
local function first()
  for i = 1, names do
    if bars(line(i), seen[gone + names + i], waiter) then
      return {3, redis.call('PTTL', next(i)), i - 1}
    end
  end
  if mode == 'U' then
    return nil
  end
  if state == 'settled' then
    joinAll()
  end
  for i = 1, names do
    local left = ahead(line(i), seats(i), now, waiter, state == 'settled')
    if left then
      local other = redis.call('GET', KEYS[locks + i])
      return other and other ~= holder and {0, other, redis.call('PTTL', KEYS[locks + i]), i - 1} or {3, left, i - 1}
    end
  end
end

if not free then
  refusal = first() or take()
end
if refusal and refusal.err then
  return refusal
end

if refusal then
  local number, place = 0, 0
  if waiter ~= '' then
    number, place = joinAll(refusal[2], refusal[1] == 0 and refusal[4])
    for i = 1, names do
      if seen[gone + names + i] == waiter then -- it was woken, but cannot get all locks, so those behind it may try
        redis.call('DEL', next(i))
        if redis.call('EXISTS', KEYS[locks + i]) == 0 then
          wakeNext(line(i), seats(i), next(i), now, nil, waiter)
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
    leave(line(i), seats(i), waiter)
    if seen[gone + names + i] then
      redis.call('DEL', next(i))
    end
  end
end
return draw()
