-- Acknowledges at most a few thousand entries. For KEYS and ARGV, see finish-entries.lua.
local acknowledged = redis.call('XACK', KEYS[1], unpack(ARGV, 1, #ARGV - 1))
--@include finish-entries
return acknowledged
