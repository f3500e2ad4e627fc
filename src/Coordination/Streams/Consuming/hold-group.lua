#!lua flags=allow-oom
-- KEYS: the hold of a group. ARGV: its duration in ms, the channel that wakes consumers. A longer hold stays. Returns nothing.
if redis.call('PTTL', KEYS[1]) < tonumber(ARGV[1]) then
  redis.call('SET', KEYS[1], 1, 'PX', ARGV[1])
  -- Consumers also poll, so a missing permission only delays them.
  redis.pcall('PUBLISH', ARGV[2], 'state')
end
