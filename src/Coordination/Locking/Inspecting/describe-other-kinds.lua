-- Describes the other leases that can have a name: an exclusive lease whose key is the name itself, a shared lease, and a semaphore.
-- KEYS, for each of these three: lease or holders, queue, last fencing token.
-- Returns three replies in the format of describe-lease.lua. Only reads data.
--
-- From server-ms.lua: server_ms.
--@include server-ms

-- Returns nil for a key that contains other data, or that the rules of this user do not cover.
local function read(...)
  if redis.acl_check_cmd and not redis.acl_check_cmd(...) then return nil end
  local reply = redis.pcall(...)
  if type(reply) == 'table' and reply.err then return nil end
  return reply
end

local function describe_exclusive(lease, queue, fence)
  local value = read('GET', lease)
  local left = value and read('PTTL', lease) or -2
  local waiting = read('ZCARD', queue) or 0
  -- A star marks a waiter that was handed the lease.
  if waiting > 0 and string.sub(read('ZRANGE', queue, '0', '0')[1], 1, 1) == '*' then waiting = waiting - 1 end
  return { value or '', left, waiting, read('GET', fence) or '0' }
end

-- Names the holder that expires last. Redis keeps expired holders until the next call of permits.lua.
local function describe_permits(holders, queue, fence)
  local holder, expires = unpack(read('ZRANGE', holders, '-1', '-1', 'WITHSCORES') or {})
  local left = holder and expires - server_ms() or 0
  local waiters = read('LRANGE', queue, '0', '-1') or {}
  return { holder or '', left > 0 and left or -2, #waiters, read('GET', fence) or '0' }
end

return {
  describe_exclusive(KEYS[1], KEYS[2], KEYS[3]),
  describe_permits(KEYS[4], KEYS[5], KEYS[6]),
  describe_permits(KEYS[7], KEYS[8], KEYS[9]),
}
