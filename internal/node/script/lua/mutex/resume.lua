-- Takes the locks over from a detached holder, if that holder has all of them. It continues grant.lua, and replies like
-- acquire.lua.

local detached, detachedTombstone, tombstoneTTL = ARGV[8], KEYS[copies + names + 1], ARGV[9]

for i = 1, names do
  local other = redis.call('GET', KEYS[locks + i])
  if other ~= detached and other ~= holder then
    return {CODE_REFUSED, other or '', redis.call('PTTL', KEYS[locks + i]), i - 1, 0, 0}
  end
  for _, copy in ipairs(copiesIn(KEYS[copies + i], now, holder)) do
    -- Another holder's copy shows that the detached lock has ended, and was only reloaded from an outdated file.
    if copy.holder ~= detached then
      return {CODE_REFUSED, copy.holder, copy.left, i - 1, 0, 0}
    end
  end
end
redis.call('SET', detachedTombstone, '', 'PX', tombstoneTTL) -- a delayed repair must not make the handle valid again
for i = 1, names do
  if redis.call('GET', KEYS[locks + i]) == detached then -- a delayed call must not shorten the new holder's TTL
    redis.call('SET', KEYS[locks + i], holder, 'PX', ttl)
  end
end
return drawNumber()
