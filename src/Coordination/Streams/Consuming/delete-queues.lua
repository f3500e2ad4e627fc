-- Deletes the queues of fairness keys after an instance without a fairness key has claimed all their entries.
-- KEYS: stream, see StreamKeys.FairInstancesOf, the queues. ARGV: group. Returns 1 if there were queues.
if redis.call('EXISTS', KEYS[3]) == 0 or redis.call('EXISTS', KEYS[2]) == 1 then return 0 end
if redis.call('XPENDING', KEYS[1], ARGV[1], '-', '+', 1, '(backlog)')[1] then return 0 end
redis.call('UNLINK', unpack(KEYS, 3))
return 1
