-- KEYS: the partitions of a stream or record type. ARGV: the caller's partitions, if they may be stored. Returns the stored partitions.
local stored = redis.call('GET', KEYS[1])
if stored or not ARGV[1] then return stored end
redis.call('SET', KEYS[1], ARGV[1])
return ARGV[1]
