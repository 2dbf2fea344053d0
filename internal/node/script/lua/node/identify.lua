-- Identifies the server process and reports its grace period, which the first call starts: see node.GracePeriod.
--
-- grace  STRING  'ID SINCE LENGTH': the grace period of the process with this run_id, by its clock in ms
-- lag            how long a replaced master may keep granting locks, which its holders must reclaim here too
--
-- Uses     clock: clock
-- KEYS     grace
-- Replies  {id, started, left, since}  see node.Process; started is in s. id is '' if the server does not tell

local lag = unpack(ARGV, 1, 1)

local function textOf(reply) return type(reply) == 'string' and reply or '' end

-- Some managed services report the run_id 0. The uptime follows the wall clock, so it can be negative.
local info = textOf(redis.pcall('INFO', 'server'))
local id, uptime = string.match(info, 'run_id:(0*[1-9a-f]%x*).-uptime_in_seconds:(%-?%d+)')
if not id then
  return {'', 0, 0, 0}
end

local grace, now = KEYS[1], clock()
local known, since, length = string.match(textOf(redis.pcall('GET', grace)), '^(%x+) (%d+) (%d+)$')
local stored = known == id and tonumber(since) <= now -- if the clock was set back, the period starts over
if not stored then
  since, length = now, 0
  if known then -- the data comes from a file or a former master, and may lack the latest locks
    length = GRACE_PERIOD + lag
  elseif uptime * 1000 < YOUNG_SERVER then -- it may have restarted empty. Later, a holder would have been here already
    length = GRACE_PERIOD
  end
  redis.pcall('DEL', grace) -- a server that is out of memory lets a script continue after its first write
  stored = not redis.pcall('SET', grace, string.format('%s %.0f %.0f', id, since, length)).err
end
return {id, math.floor(now / 1000) - uptime, since + length - now, stored and tonumber(since) or 0}
