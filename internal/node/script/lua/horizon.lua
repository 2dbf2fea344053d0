-- The horizon, RECORD:last, tells a master that has lost its data how long the locks on this one can last. It excludes
-- long locks: see long/index.lua. Its value is 'END.LONGEST': no lock ends after END, and none was granted for more
-- than LONGEST ms. Earlier releases write only END, and read the whole value as a number.

-- parseHorizon returns END and LONGEST.
local function parseHorizon(value, now)
  local ends, longest = string.match(value, '^(%d+)%.?(%d*)')
  ends = tonumber(ends)
  return ends, ends < now and 0 or tonumber(longest) or ends - now
end

-- extendHorizon makes the horizon, which has the given value, cover a lock that lasts for lifetime ms. END includes
-- HORIZON_SLACK so that it is rarely written. A missing key stays missing, because earlier grants are unknown.
local function extendHorizon(key, value, now, lifetime)
  if not value then
    return
  end
  local ends, longest = parseHorizon(value, now)
  if ends < now + lifetime or longest < tonumber(lifetime) then
    ends = math.max(ends, now + lifetime + HORIZON_SLACK)
    redis.call('SET', key, string.format('%.0f.%.0f', ends, math.max(longest, lifetime)))
  end
end
