-- KEYS: stream. ARGV: group, the id after which to start, count, and optionally a consumer. Returns the ids of pending entries.
-- This is a script, so that it can fence the former owner of a partition. Otherwise, that owner could still read more entries.
local ids = {}
for i, pending in ipairs(redis.call('XPENDING', KEYS[1], ARGV[1], '(' .. ARGV[2], '+', unpack(ARGV, 3))) do ids[i] = pending[1] end
return ids
