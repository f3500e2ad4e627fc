-- KEYS: stream, last failure of the entry. ARGV: group, consumer, entry id, event id, delivery count, exception or '', ms to keep it.
-- Returns 1, or 0 if the event is no longer assigned to the consumer.
--@include event-entry
if not redis.call('XPENDING', KEYS[1], ARGV[1], ARGV[3], ARGV[3], 1, ARGV[2])[1] or not is_event(KEYS[1], ARGV[3], ARGV[4]) then
  return 0
end
redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[2], 0, ARGV[3], 'RETRYCOUNT', ARGV[5], 'JUSTID')
-- Only operators read the exception, so a refused write must not fail the script.
if ARGV[6] ~= '' then redis.pcall('SET', KEYS[2], ARGV[6], 'PX', ARGV[7]) end
return 1
