-- Follows lease-first.lua in scripts that call fencing_token.
local lease_tokens = {}
-- Returns a fencing token of lease i, by default the first. A script that has already called TIME can pass the reply to save a command.
local function fencing_token(i, time)
  i = i or 1
  if lease_holders then return string.match(lease_holders[i], ':(%d+)') end
--@include mint-token
  -- The key of the last fencing token is the key of the queue with 'fence' instead of 'queue'.
  lease_tokens[i] = lease_tokens[i] or mint(string.gsub(lease_queues[i], 'queue(:?)$', 'fence%1'), nil, time)
  return lease_tokens[i]
end
