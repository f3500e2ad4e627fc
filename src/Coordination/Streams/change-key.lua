#!lua flags=allow-oom
-- Pauses or resumes a fairness key. KEYS: see key-queues.lua. ARGV: group, key, 1 to pause it, the channel that wakes consumers.
--@include key-queues
local key = ARGV[2]
if ARGV[3] == '1' then
  redis.call('ZADD', holds, PAUSED, key)
  return 1
end
-- This is a write even if it is repeated, because WAIT covers only the writes of its own connection.
redis.call('ZADD', holds, now, key)
redis.call('ZADD', turns, 'XX', now, key)
-- Consumers also poll, so a missing PUBLISH permission only delays them.
redis.pcall('PUBLISH', ARGV[4], 'entries')
return 1
