-- The second part of an acquire in mode R, which takes the locks over from a detached holder. It is granted only if
-- that holder has all of them. Keys, arguments and replies are those of acquire.lua, except:
--
-- KEYS at the end, the tombstone   ARGV[6] the detached holder
-- of the detached holder           ARGV[8] TTL of its tombstone, ms

local detached, tombstone, tombstoneTTL = ARGV[6], KEYS[#KEYS], ARGV[8]

if not remembers then
  local abstention = silent({record = KEYS[1], last = KEYS[2], asked = KEYS[3]}, seen[1], ARGV[10], micros, ARGV[3])
  if abstention then
    return abstention
  end
end
for i = 1, names do
  local other = redis.call('GET', KEYS[locks + i])
  if other ~= detached and other ~= holder then
    return {0, other or '', redis.call('PTTL', KEYS[locks + i]), i - 1, 0, 0}
  end
  for _, copy in ipairs(copiesIn(KEYS[locks + 3 * names + i], now, holder)) do
    if copy.holder ~= detached then -- the lock was reloaded from an outdated file
      return {0, copy.holder, copy.left, i - 1, 0, 0}
    end
  end
end
redis.call('SET', tombstone, '', 'PX', tombstoneTTL) -- a delayed repair must not make the handle valid again
for i = 1, names do
  redis.call('SET', KEYS[locks + i], holder, 'PX', ARGV[2])
end
return draw()
