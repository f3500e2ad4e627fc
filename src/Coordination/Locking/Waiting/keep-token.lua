-- Adapts the TTL of the last fencing token to its lease. 'in_use' is the ms until the lease and its queue end.
-- From mint-token.lua: token_ttl.
-- From server-ms.lua: server_ms.

-- Never shortens the TTL, because other holders, waiters or a token that is ahead of the clock may need it.
local function extend_token(fence, in_use) redis.call('PEXPIRE', fence, token_ttl(in_use), 'GT') end

-- Also shortens the TTL, after a lease or a queue has ended earlier than planned.
local function shorten_token(fence, in_use)
  -- Unlike GET, MGET does not fail if the key contains another type of data.
  local last = tonumber(redis.call('MGET', fence)[1])
  if not last then return end
  local ahead = math.ceil(last / 1000) - server_ms()
  redis.call('PEXPIRE', fence, token_ttl(math.max(0, in_use, ahead)))
end
