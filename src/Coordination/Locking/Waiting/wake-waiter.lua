-- The first 32 characters of an owner id identify its provider. Each provider subscribes to its own channel.
local function provider_of(owner) return string.sub(owner, 1, 32) end

-- If the client uses a channel prefix, the owner id ends with '@' and the prefix in hexadecimal.
local function channel_of(owner)
  local at = string.find(owner, '@', 33, true)
  local prefix = at and string.gsub(string.sub(owner, at + 1), '%x%x', function(x) return string.char(tonumber(x, 16)) end) or ''
  return prefix .. 'lease-wake:' .. provider_of(owner)
end

-- Makes a waiter try again. Returns false if nobody received the message, because the instance is dead or connected to another server.
local function wake(owner)
  -- Ignore errors, because users without permission to publish must still be able to release leases. Waiters also try again when the lease
  -- expires.
  local receivers = redis.pcall('PUBLISH', channel_of(owner), owner)
  return type(receivers) == 'number' and receivers > 0
end

-- A queue expires this many ms after the last of its waiters is due to try again, because an instance may be paused.
local queue_margin = 60000

-- Returns true if a waiter may sleep beyond the end of a new lease, because an earlier holder had a longer TTL. The caller must then wake
-- all waiters. Shortens the TTL of the queue, so that this happens only once.
local function shorten_waits(queue, ttl)
  return redis.call('PEXPIRE', queue, string.format('%d', ttl + queue_margin), 'LT') == 1
end
