#!lua flags=allow-oom
-- KEYS: stream, attempts, dead letters. ARGV: the group's name in Redis, entry id, event id, reason, deliveries, trace id, stack trace,
-- group. Returns 1 if the entry was moved to the dead letters.
-- The script copies the entry only while it is pending, and then acknowledges it, so it is copied only once. If the copy fails, for
-- example because the key has another type, the entry stays pending.
--@include server-ms
--@include event-entry
--@include pack-fields
if not redis.call('XPENDING', KEYS[1], ARGV[1], ARGV[2], ARGV[2], 1)[1] then return 0 end
local same = is_event(KEYS[1], ARGV[2], ARGV[3])
-- After a failover, this id can belong to another event, which is delivered separately.
if same == false then return 0 end
if same then
  redis.call('XADD', KEYS[3], '*', 'dead_group', ARGV[8], 'dead_entry_id', ARGV[2], 'dead_reason', ARGV[4],
    'dead_deliveries', ARGV[5], 'dead_at_ms', string.format('%.0f', server_ms()), 'dead_trace_id', ARGV[6], 'dead_stack_trace', ARGV[7],
    unpack(pack_fields(redis.call('XRANGE', KEYS[1], ARGV[2], ARGV[2])[1][2])))
end
redis.call('XACK', KEYS[1], ARGV[1], ARGV[2])
redis.call('HDEL', KEYS[2], ARGV[2])
return same and 1 or 0
