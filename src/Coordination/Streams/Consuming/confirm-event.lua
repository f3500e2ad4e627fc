-- Checks that the stream contains an event, and writes to the stream, so that a subsequent WAIT covers the event.
-- KEYS: stream. ARGV: entry id, event id. Returns 1, or 0 if the event was lost.
--@include event-entry
--@include touch-stream
touch_stream(KEYS[1])
return is_event(KEYS[1], ARGV[1], ARGV[2]) and 1 or 0
