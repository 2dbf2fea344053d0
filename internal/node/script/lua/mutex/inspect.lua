-- Tells who has the locks. Changes nothing.
--
-- KEYS the locks of all names, all fence counters, all lines, all seats, all copies
--
-- Replies  {counter, waiters, …}  the highest counter, the longest line, and four values for each lock or copy: the
--                                 holder, how many ms it has left (-1: for ever), the index of the name, 0

local names = #KEYS / 5
local view = {0, 0}

local function add(holder, left, which)
  for _, value in ipairs({holder, left, which, 0}) do
    view[#view + 1] = value
  end
end

for i = 1, names do
  view[1] = math.max(view[1], tonumber(redis.call('GET', KEYS[names + i]) or 0))
  view[2] = math.max(view[2], redis.call('ZCARD', KEYS[2 * names + i]))
  local holder = redis.call('GET', KEYS[i])
  if holder then
    add(holder, redis.call('PTTL', KEYS[i]), i - 1)
  end
  for _, copy in ipairs(copiesIn(KEYS[4 * names + i], clock(), holder)) do
    add(copy.holder, copy.left, i - 1)
  end
end
return view
