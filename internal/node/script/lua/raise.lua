-- checkRaise returns the refusal of a raise if this master is quarantined, otherwise nil. Such a master may have
-- reloaded the hold from a file that lacks later holders and their tokens, so it could issue a token twice. Only the
-- record of a quarantine contains a space: see quarantine.lua.
local function checkRaise(record)
  if string.find(redis.call('GET', record) or '', ' ', 1, true) then
    return {CODE_REFUSED, '', PTTL_MISSING, 0}
  end
end
