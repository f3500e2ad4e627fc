-- KEYS: stream. ARGV: group, consumer, count, the id of the last entry that the consumer has received.
-- Assigns new entries to the consumer, and returns them. Returns nil if the consumer has missed entries that must be handled first. This
-- happens if a read arrives late, after the consumer has replaced its connection.
if redis.call('XPENDING', KEYS[1], ARGV[1], '(' .. ARGV[4], '+', 1)[1] then return false end
local streams = redis.call('XREADGROUP', 'GROUP', ARGV[1], ARGV[2], 'COUNT', ARGV[3], 'STREAMS', KEYS[1], '>')
return streams and streams[1][2] or {}
