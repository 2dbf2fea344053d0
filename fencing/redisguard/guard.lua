-- Records a fencing token unless a higher one is stored, and optionally writes a value with it. Idempotent.
--
-- Returns the highest token. If that is not the given token, nothing was written.

local token_key = KEYS[1] -- stores the highest accepted token
local value_key = KEYS[2] -- nil for a check without a write
local token = ARGV[1] -- in decimal
local value = ARGV[2]

-- Lua numbers are exact only below 2^53, so tokens are compared as strings: by length, then by digits.
local function at_most(a, b)
  return #a < #b or #a == #b and a <= b
end

local highest = redis.call('GET', token_key)
if highest and not (highest:find('^%d+$') and at_most(highest, token)) then
  return highest
end
redis.call('SET', token_key, token)
if value_key then
  redis.call('SET', value_key, value)
end
return token
