-- Acquires and releases mutexes of distinct names: see batch.go. It completes uncontended operations itself, and passes
-- the others to the functions acquire and release, which are acquire.lua and release.lua.
--
-- KEYS  if there are acquires and the restart guard is on: record, horizon, detectedAt
-- ARGV  the number of acquires and of releases; if there are acquires: policy, channel
--
-- The columns of the acquires follow, then those of the releases. A column has one element for each operation, and is
-- named by its offset: the lock of operation i is KEYS[locks + i]. Every argument costs time, so the options of an
-- acquire are one: 'TTL COUNTERTTL' in ms, followed by ' W' if a refusal leaves a new ticket under the holder's id.
--
-- Replies  a list of the replies to the acquires, then to the releases, in which an error is a string. A batch of one
--          has the reply of its operation.

local KEYS, ARGV, call = KEYS, ARGV, redis.call
local acquires, releases = tonumber(ARGV[1]), tonumber(ARGV[2])
local alone = acquires + releases == 1
local keysRead, argsRead = 0, 2
local replies = {}
local optionsPattern = '^(%d+) (%d+) ?(W?)$'

-- delegate runs acquire or release so that an error fails no other operation.
local function delegate(script, keys, args)
  if alone then
    return script(keys, args)
  end
  local _, reply = pcall(script, keys, args)
  return type(reply) == 'table' and reply.err or reply
end

-- Acquires come first. A server that is out of memory must refuse them, but lets a script continue after its first
-- write, which the DEL of a release would be.
if acquires > 0 then
  local n, policy, channel = acquires, ARGV[3], ARGV[4]
  local guarded = policy ~= ''
  local record, horizon, detectedAt = KEYS[1], KEYS[2], KEYS[3] -- if guarded
  local counters = guarded and 3 or 0
  local tombstones, reservations, copies = counters + n, counters + 2 * n, counters + 3 * n
  local locks, queues, waiters = counters + 4 * n, counters + 5 * n, counters + 6 * n
  local holders, clocks, options = 4, 4 + n, 4 + 2 * n
  keysRead, argsRead = waiters + n, options + n

  -- The fast path takes each lock that is free and has no tombstone, reservation or copy. Usually no name has any of
  -- these, which one call shows. It does not read the queues, as only fair acquires respect tickets.
  local values = call('MGET', unpack(KEYS, 1, counters + n))
  if not guarded or values[1] and #values[1] <= RUN_ID_LENGTH then -- a record that is only an id: no quarantine
    local allClear = call('EXISTS', unpack(KEYS, tombstones + 1, copies + n)) == 0
    local now, micros = clock()
    local longest, parsed, ttl, counterTTL
    for i = 1, n do
      if ARGV[options + i] ~= parsed then -- consecutive acquires usually have the same options
        parsed = ARGV[options + i]
        ttl, counterTTL = string.match(parsed, optionsPattern)
      end
      local clear = allClear or call('EXISTS', KEYS[tombstones + i], KEYS[reservations + i], KEYS[copies + i]) == 0
      local set = clear and redis.pcall('SET', KEYS[locks + i], ARGV[holders + i], 'NX', 'PX', ttl)
      if set and not set.err then
        local counter = values[counters + i]
        local number, value = nextNumber(tonumber(counter) or 0, ARGV[clocks + i], micros)
        storeCounter(KEYS[counters + i], value, counterTTL, not counter)
        replies[i] = number
        if not longest or ttl ~= longest and tonumber(ttl) > tonumber(longest) then
          longest = ttl
        end
      end
    end
    if guarded and longest then
      extendHorizon(horizon, values[2], now, longest) -- now, as the general script below would outdate values[2]
    end
  end

  -- The general script handles the rest.
  for i = 1, n do
    if not replies[i] then
      local holder, ttl, counterTTL, waits = ARGV[holders + i], string.match(ARGV[options + i], optionsPattern)
      local keys = {KEYS[tombstones + i], KEYS[counters + i], KEYS[reservations + i], KEYS[locks + i], KEYS[queues + i],
        KEYS[waiters + i], KEYS[copies + i]}
      replies[i] = delegate(acquire, guarded and {record, horizon, detectedAt, unpack(keys)} or keys,
        {holder, '1', ttl, ARGV[clocks + i], counterTTL, policy, ttl, 'U',
          waits == 'W' and holder or '', 'new', '0', channel})
    end
  end
end

if releases > 0 then
  local n = releases
  local locks, reservations, queues, waiters = keysRead, keysRead + n, keysRead + 2 * n, keysRead + 3 * n
  local holders = argsRead

  -- The fast path deletes each lock that belongs to its holder and has no waiters.
  local values = call('MGET', unpack(KEYS, locks + 1, locks + n))
  local noWaiters = call('EXISTS', unpack(KEYS, queues + 1, queues + n)) == 0
  local freed = {}
  for i = 1, n do
    if values[i] == ARGV[holders + i] and (noWaiters or n > 1 and call('EXISTS', KEYS[queues + i]) == 0) then
      freed[#freed + 1] = KEYS[locks + i]
      replies[acquires + i] = CODE_GRANTED
    else
      local keys = {KEYS[locks + i], KEYS[reservations + i], KEYS[queues + i], KEYS[waiters + i]}
      replies[acquires + i] = delegate(release, keys, {ARGV[holders + i], '1', '0', '0', '0', '0'})
    end
  end
  if #freed > 0 then
    call('DEL', unpack(freed))
  end
end

return alone and replies[1] or replies
