#!lua flags=allow-oom
-- Checks that the stream contains an event. KEYS: stream, a scratch key. ARGV: entry id, event id. Returns 1, or 0 if the event was lost.
--@include event-entry
-- WAIT covers only the writes of its own connection, so without a write it would not wait for the event.
redis.call('SET', KEYS[2], 1, 'PX', 1000)
return is_event(KEYS[1], ARGV[1], ARGV[2]) and 1 or 0
