-- Inserted after lease-first.lua in scripts that call fencing_token.
local lease_tokens = {}
-- Returns a fencing token for lease i (default 1). A script that has already called TIME can pass the reply to save a command.
local function fencing_token(i, time)
  i = i or 1
  if lease_holders then return string.match(lease_holders[i], ':(%d+)') end
--@include mint-token
  -- To get the key that stores the last fencing token, replace 'queue' with 'fence' in the queue's key.
  lease_tokens[i] = lease_tokens[i] or mint(string.gsub(lease_queues[i], 'queue(:?)$', 'fence%1'), nil, time)
  return lease_tokens[i]
end
