-- KEYS: stream, attempts. ARGV: group, consumer, minimum idle time in ms, cursor, count.
-- Claims idle entries of other consumers. Returns {next cursor, entries, ids of deleted entries}.
-- XAUTOCLAIM does not return the delivery counts. A separate query could return the count of a later delivery.
--@include with-attempts
local cursor, entries, deleted = unpack(redis.call('XAUTOCLAIM', KEYS[1], ARGV[1], ARGV[2], ARGV[3], ARGV[4], 'COUNT', ARGV[5]))
for i, entry in ipairs(entries) do
  local pending = redis.call('XPENDING', KEYS[1], ARGV[1], entry[1], entry[1], 1)[1]
  entries[i] = with_attempts(entry, pending and pending[4] or 1)
end
if deleted[1] then redis.call('HDEL', KEYS[2], unpack(deleted)) end
return { cursor, entries, deleted }
