-- KEYS: the partitions of a stream or record type. ARGV: the caller's partitions. Returns the stored partitions.
local stored = redis.call('GET', KEYS[1])
if stored then return stored end
-- When memory is full, Redis accepts SET only after another write. A handler that drains a stream may be the first to use this type.
redis.call('DEL', KEYS[1])
redis.call('SET', KEYS[1], ARGV[1])
return ARGV[1]
