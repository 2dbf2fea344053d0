-- checkRaise returns the refusal of a raise if this master is quarantined, otherwise nil. Such a master may have
-- reloaded the hold from a file that lacks later holders and their tokens.
local function checkRaise(record)
  if string.find(redis.call('GET', record) or '', ' ', 1, true) then
    return {CODE_REFUSED, '', PTTL_MISSING, 0}
  end
end
