-- Releases a lease. Returns 1, or 0 if this owner does not hold the lease with this token.
-- KEYS: lease, last fencing token.
-- ARGV: owner, fencing token, channel for waiters, 1 if the owner failed to get a majority or 0 otherwise.
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
-- The release of a failed attempt can arrive late, after a newer attempt by the same owner has succeeded. It must not release the newer
-- lease.
local last, before = string.match(redis.call('GET', KEYS[2]) or '', '^(%d+) ?(%d*)')
if tonumber(last or '0') > tonumber(ARGV[2]) then return 0 end
redis.call('DEL', KEYS[1])
-- Restore the previous token, because nobody has used this one. Otherwise, this node could refuse to renew a lease that another client
-- holds on a majority of the nodes.
if ARGV[4] == '1' and last == ARGV[2] then
  if before == '' then redis.call('DEL', KEYS[2]) else redis.call('SET', KEYS[2], before, 'PX', 86400000) end
end
-- Ignore errors, because users without permission to publish must still be able to release leases.
if ARGV[4] == '0' then redis.pcall('PUBLISH', ARGV[3], KEYS[1]) end
return 1
