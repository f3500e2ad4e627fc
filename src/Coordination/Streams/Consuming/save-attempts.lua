#!lua flags=allow-oom
-- KEYS: stream, attempts, last failure of the entry. ARGV: group, consumer, entry id, event id, record of the attempts, exception or '',
-- ms to keep the exception. Returns 1, or 0 if the event is no longer assigned to the consumer.
--@include event-entry
if not redis.call('XPENDING', KEYS[1], ARGV[1], ARGV[3], ARGV[3], 1, ARGV[2])[1] or not is_event(KEYS[1], ARGV[3], ARGV[4]) then
  return 0
end
redis.call('HSET', KEYS[2], ARGV[3], ARGV[5])
-- Resets the idle time, so that no other instance claims the entry before its retry.
redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[2], 0, ARGV[3], 'JUSTID')
-- Only operators read the exception, so a refused write must not fail the script.
if ARGV[6] ~= '' then redis.pcall('SET', KEYS[3], ARGV[6], 'PX', ARGV[7]) end
return 1
