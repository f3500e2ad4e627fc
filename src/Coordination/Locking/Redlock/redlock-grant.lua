-- Grants a free lease if the token is higher than all earlier tokens on this node. If the owner already has the lease, as in a renewal or
-- after a lost reply, an equal token is enough.
-- KEYS: lease, last fencing token.
-- ARGV: owner, TTL in ms, fencing token.
-- Returns {1} if the lease was granted, {0, holder, ms until the lease expires} if another client holds it, or {-1, last token} if the
-- token is too low.
-- Without arguments, it only reads. It then returns {1 if the lease is free or else 0, holder, ms until the lease expires, last token}.
local lease, fence, owner, token = KEYS[1], KEYS[2], ARGV[1], ARGV[3]
if not owner then
  local current = redis.call('GET', lease)
  local stored = string.match(redis.call('GET', fence) or '', '^%d+')
  return { current and 0 or 1, current or '', redis.call('PTTL', lease), stored or '0' }
end

local holder = redis.pcall('SET', lease, owner, 'NX', 'GET', 'PX', ARGV[2])
if type(holder) == 'table' then
  -- SET failed, for example because memory is full. If the owner already has the lease, renew it anyway: PEXPIRE needs no memory, and after
  -- this first write, Redis allows the script to write more.
  if redis.call('GET', lease) ~= owner then error(holder) end
  redis.call('PEXPIRE', lease, ARGV[2])
  holder = owner
end
if holder and holder ~= owner then return { 0, holder, redis.call('PTTL', lease) } end

-- The value contains the last token and the previous owner's token. If the last owner gets no majority, redlock-release.lua restores the
-- previous token.
local last, before = string.match(redis.call('GET', fence) or '', '^(%d+) ?(%d*)')
if last and (tonumber(last) > tonumber(token) or (last == token and not holder)) then
  if not holder then redis.call('DEL', lease) end
  redis.call('PEXPIRE', fence, 86400000)
  return { -1, last }
end
if not holder then before = last end
-- Lease names can contain ids, so the keys would pile up if they did not expire. After a day without a lease, tokens increase only because
-- the clients' clocks do.
redis.call('SET', fence, token .. ' ' .. (before or ''), 'PX', 86400000)
if holder then redis.call('PEXPIRE', lease, ARGV[2]) end
return { 1 }
