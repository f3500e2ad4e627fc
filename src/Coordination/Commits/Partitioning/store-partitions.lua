#!lua flags=allow-oom
-- KEYS: the partitions of a stream or record type. ARGV: the caller's partitions. Returns the stored partitions.
local stored = redis.call('GET', KEYS[1])
if stored then return stored end
-- Some users may create this key, but not overwrite it.
redis.call('SETNX', KEYS[1], ARGV[1])
return ARGV[1]
