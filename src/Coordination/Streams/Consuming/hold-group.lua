#!lua flags=allow-oom
-- Makes a whole group wait, unless it must already wait longer. KEYS: see StreamKeys.HoldOf. ARGV: the duration in ms,
-- the channel that wakes consumers. Returns nothing.
if redis.call('PTTL', KEYS[1]) < tonumber(ARGV[1]) then
  redis.call('SET', KEYS[1], 1, 'PX', ARGV[1])
  -- Consumers also poll, so a missing PUBLISH permission only delays them.
  redis.pcall('PUBLISH', ARGV[2], 'state')
end
