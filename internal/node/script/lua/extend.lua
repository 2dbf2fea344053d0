-- extensionReply returns the reply of a master that has extended a hold. For MAX_ROUND_SPAN ms after losing data, the
-- master adds the state of its quarantine: see node.Vote.RecentLoss. The parameters are those of quarantine.lua.
local function extensionReply(guard, record, policy, micros, clientMicros)
  local _, _, age, state = unpack(checkQuarantine(guard, record, policy, micros, clientMicros) or {})
  return age and age < MAX_ROUND_SPAN and {CODE_GRANTED, state} or CODE_GRANTED
end
