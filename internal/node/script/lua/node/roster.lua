-- Identifies the server and lists the cards of the clients that have used it. No lock depends on them.
--
-- Uses     clock: clock
-- KEYS     roster
--
-- roster    ZSET  'ID DESCRIPTION' -> when the description was accurate, in ms on this master's clock
-- card      optional: first store this card, in place of one with the same ID
-- cardTime  with card: its score. It precedes the call, so that a delayed card does not look newer than it is
--
-- Replies  {now, info, card, time, ...}  times are in ms. info is '' without permission for INFO

local card, cardTime = unpack(ARGV, 1)

local roster, now = KEYS[1], clock()
local oldest, newest = now - ROSTER_TTL, now + MAX_SKEW_MICROS / 1000

if card then
  local id = string.match(card, '^%S* ')
  for _, other in ipairs(redis.call('ZRANGE', roster, -ROSTER_SIZE, -1)) do
    if string.sub(other, 1, #id) == id then
      redis.call('ZREM', roster, other)
    end
  end
  redis.call('ZADD', roster, string.format('%.0f', math.min(now, tonumber(cardTime))), card)
  redis.call('PEXPIRE', roster, tostring(ROSTER_TTL))
  redis.call('ZREMRANGEBYSCORE', roster, '-inf', string.format('%.0f', oldest))
  redis.call('ZREMRANGEBYSCORE', roster, string.format('%.0f', newest), '+inf') -- the clock was set back
  for _, excess in ipairs(redis.call('ZRANGE', roster, 0, -ROSTER_SIZE - 1)) do
    redis.call('ZREM', roster, excess)
  end
end

local function info(section)
  local text = redis.pcall('INFO', section)
  return type(text) == 'string' and text or ''
end

local reply = {now, info('server') .. info('replication') .. info('memory')}
local cards = redis.call('ZRANGE', roster, -ROSTER_SIZE, -1, 'WITHSCORES')
for i = 1, #cards, 2 do
  local time = tonumber(cards[i + 1]) or 0
  if time > oldest and time < newest and #cards[i] <= MAX_CARD_LEN then
    reply[#reply + 1] = cards[i]
    reply[#reply + 1] = math.floor(time)
  end
end
return reply
