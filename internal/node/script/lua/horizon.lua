-- RECORD:last tells a master that has lost its data how long the locks on this one can last. Long locks are left out:
-- see long/index.lua. Its value is 'END.LONGEST': no lock ends after END, and none was granted for more than LONGEST
-- ms. Earlier releases write only END, and read the whole value as a number.

-- horizon parses RECORD:last.
local function horizon(last, now)
  local ends, longest = string.match(last, '^(%d+)%.?(%d*)')
  ends = tonumber(ends)
  return ends, ends < now and 0 or tonumber(longest) or ends - now
end

-- note makes RECORD:last, whose value is last, cover a lock that stays for that many ms. END is rounded up so that it
-- is written only once a second. A missing key stays missing, because earlier grants are unknown.
local function note(key, last, now, stays)
  if not last then
    return
  end
  local ends, longest = horizon(last, now)
  if ends < now + stays or longest < tonumber(stays) then
    redis.call('SET', key, string.format('%.0f.%.0f', math.max(ends, now + stays + 1000), math.max(longest, stays)))
  end
end
