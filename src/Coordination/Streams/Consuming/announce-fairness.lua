#!lua flags=allow-oom
-- Stops the instances of a group that have no fairness key. KEYS: see StreamKeys.FairInstancesOf. ARGV: the ms for which they stop, the
-- channel that wakes consumers. Returns nothing.
if not redis.call('SET', KEYS[1], 1, 'PX', ARGV[1], 'GET') then
  -- Consumers also poll, so a missing PUBLISH permission only delays them.
  redis.pcall('PUBLISH', ARGV[2], 'state')
end
