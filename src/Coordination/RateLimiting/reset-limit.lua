-- Forgets the used permits of one partition of a timed limit.
-- KEYS: the state of the partition.
-- Returns 1 if the partition had a state, and otherwise 0.
return redis.call('DEL', KEYS[1])
