-- Acquires and releases mutexes of distinct names: see batch.go. It completes the operations to which no
-- special rule applies, and passes the others to acquire.lua and release.lua, which batch.go inserts as the functions
-- ACQUIRE_SCRIPT and RELEASE_SCRIPT. It restates when each rule of those files applies, so a new rule must be added
-- here too.
--
-- Most locks take this path, so it is written for the master's CPU. Each argument, table, closure and conversion of text
-- to a number adds about 1% to the cost of a lock, which is why there are no helper functions.
--
-- If there are acquires, the keys begin with detectedAt, record and horizon (if the restart guard is on), and the
-- arguments with the number of acquires and the policy. batch.go writes them.
--
-- The columns of the acquires follow, then those of the releases. A column has one element for each operation, and is
-- named by its offset: the lock of operation i is KEYS[locks + i]. The acquires' arguments end with their settings: the
-- TTL, the counter's TTL, and a channel if a refusal leaves a ticket. Acquires that agree on these send them only once,
-- and their number is then negative.
--
-- Replies  a list of the replies to the acquires, then to the releases, in which an error is a string. A batch of one
--          has the reply of its operation.

local KEYS, ARGV, call = KEYS, ARGV, redis.call

-- A release is simple if the lock belongs to its holder and has no waiters. A single one needs no tables for that.
if #ARGV == 1 and redis.pcall('GET', KEYS[1]) == ARGV[1] and call('EXISTS', KEYS[3]) == 0 then
  call('DEL', KEYS[1])
  return CODE_GRANTED
end

local acquires, keysRead, argsRead, replies = 0, 0, 0, nil -- a batch of one has no list of replies

-- Acquires come first. A server that is out of memory must refuse them, but lets a script continue after its first
-- write, which the DEL of a release would be.
if #KEYS ~= 4 * #ARGV then -- otherwise there are only releases
  local n, policy, stride = ARGV[1] + 0, ARGV[2], 3
  if n < 0 then
    n, stride = -n, 0
  end
  local guarded = policy ~= ''
  local counters = guarded and 3 or 0
  local tombstones, reservations, copies = counters + n, counters + 2 * n, counters + 3 * n
  local locks, queues, waiters = counters + 4 * n, counters + 5 * n, counters + 6 * n
  local holders, clocks, settings = 2, 2 + n, 2 + 2 * n
  acquires, keysRead, argsRead = n, waiters + n, settings + (n - 1) * stride + 3
  replies = (n > 1 or argsRead < #ARGV) and {}

  -- Usually no name has a tombstone, reservation or copy, which one call shows. The queues do not matter, as only fair
  -- acquires respect tickets.
  local values = call('MGET', unpack(KEYS, guarded and 2 or 1, counters + n))
  local allClear = call('EXISTS', unpack(KEYS, tombstones + 1, copies + n)) == 0
  local time = call('TIME')
  local micros = time[1] * 1000000 + time[2]

  -- covered is the longest TTL for which the restart guard has nothing to do. That needs a record that is only an id,
  -- so no quarantine, and a horizon whose END and LONGEST are both far enough: see horizon.lua.
  local covered = guarded and 0 or math.huge
  if guarded and values[1] and #values[1] <= RUN_ID_LENGTH and values[2] then
    local left = string.sub(values[2], 1, MILLIS_DIGITS) - micros / 1000
    covered = tonumber(string.sub(values[2], MILLIS_DIGITS + 2)) or 0
    covered = left < covered and left or covered
  end

  for i = 1, n do
    local at = settings + (i - 1) * stride
    local holder, clientMicros, ttl, counterTTL = ARGV[holders + i], ARGV[clocks + i], ARGV[at + 1], ARGV[at + 2]
    local counter, number = values[#values - n + i], clientMicros + 0
    local simple = ttl + 0 <= covered and
      (allClear or call('EXISTS', KEYS[tombstones + i], KEYS[reservations + i], KEYS[copies + i]) == 0) and
      micros - MAX_SKEW_MICROS <= number and number <= micros + MAX_SKEW_MICROS -- the client's clock counts: token.lua
    if simple and counter then -- it must be behind that clock, and keeps a longer TTL: fence.lua
      local left = counterTTL == '0' and 0 or call('PTTL', KEYS[counters + i])
      simple = (tonumber(counter) or 0) < number and 0 <= left
      counterTTL = left > counterTTL + 0 and left or counterTTL
    end
    local set = simple and redis.pcall('SET', KEYS[locks + i], holder, 'NX', 'PX', ttl)
    local reply = number
    if set and not set.err and counterTTL == '0' then
      call('SET', KEYS[counters + i], clientMicros)
    elseif set and not set.err then
      call('SET', KEYS[counters + i], clientMicros, 'PX', counterTTL)
    else
      local acquire = ACQUIRE_SCRIPT
      local channel = ARGV[at + 3]
      local keys = {KEYS[tombstones + i], KEYS[counters + i], KEYS[reservations + i], KEYS[locks + i], KEYS[queues + i],
        KEYS[waiters + i], KEYS[copies + i]}
      keys = guarded and {KEYS[2], KEYS[3], KEYS[1], unpack(keys)} or keys
      local args = {holder, '1', ttl, clientMicros, counterTTL, policy, ttl, 'U', channel ~= '' and holder or '', 'new',
        '0', channel}
      if not replies then
        return acquire(keys, args)
      end
      reply = select(2, pcall(acquire, keys, args)) -- an error must fail no other operation
      reply = type(reply) == 'table' and reply.err or reply
    end
    if not replies then
      return reply
    end
    replies[i] = reply
  end
end

local n = #ARGV - argsRead
if n == 0 then
  return replies
end
replies = replies or n > 1 and {}
local locks, reservations, queues, waiters = keysRead, keysRead + n, keysRead + 2 * n, keysRead + 3 * n
local holders = argsRead

local values = replies and call('MGET', unpack(KEYS, locks + 1, locks + n))
local noWaiters = replies and call('EXISTS', unpack(KEYS, queues + 1, queues + n)) == 0
local freed = 0 -- their keys take the place of the values that have been compared
for i = 1, n do
  if replies and values[i] == ARGV[holders + i] and (noWaiters or n > 1 and call('EXISTS', KEYS[queues + i]) == 0) then
    freed = freed + 1
    values[freed], replies[acquires + i] = KEYS[locks + i], CODE_GRANTED
  else
    local release = RELEASE_SCRIPT
    local keys = {KEYS[locks + i], KEYS[reservations + i], KEYS[queues + i], KEYS[waiters + i]}
    local args = {ARGV[holders + i], '1', '0', '0', '0', '0'}
    if not replies then
      return release(keys, args)
    end
    local _, reply = pcall(release, keys, args)
    replies[acquires + i] = type(reply) == 'table' and reply.err or reply
  end
end
if freed > 0 then
  call('DEL', unpack(values, 1, freed))
end
return replies
