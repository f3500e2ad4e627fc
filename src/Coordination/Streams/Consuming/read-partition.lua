-- KEYS: stream. ARGV: group, consumer, count. Assigns new entries to the consumer, and returns them.
local streams = redis.call('XREADGROUP', 'GROUP', ARGV[1], ARGV[2], 'COUNT', ARGV[3], 'STREAMS', KEYS[1], '>')
return streams and streams[1][2] or {}
