-- Tells who has a hold.
--
-- KEYS, ARGV[1] to ARGV[4]: see semaphore.lua and rw.lua
--
-- Replies  {counter, waiters, …}  the fence counter, the length of the line, and four values for each hold: the holder, how
--                                 many ms it has left, 0, and 1 for a writer

local view = {tonumber(redis.call('GET', KEYS[2]) or 0), redis.call('ZCARD', KEYS[3])}

local listed = {}

local function add(other, left, writes)
  listed[other] = true
  for _, value in ipairs({other, left, 0, writes}) do
    view[#view + 1] = value
  end
end

local isSemaphore = tonumber(ARGV[2]) > 0
local shared = redis.call('ZRANGE', isSemaphore and KEYS[6] or KEYS[5], 0, -1, 'WITHSCORES')
for i = 1, #shared, 2 do
  add(shared[i], shared[i + 1] - now, 0)
end
local only = not isSemaphore and redis.call('GET', KEYS[6])
if only then
  add(only, redis.call('PTTL', KEYS[6]), 1)
end
for _, copy in ipairs(copiesIn(KEYS[7], now)) do
  if not listed[copy.holder] then
    add(copy.holder, copy.left, copy.mode == 'W' and 1 or 0)
  end
end
return view
