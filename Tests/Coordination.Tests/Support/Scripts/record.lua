-- KEYS: list. ARGV: entry. Returns the number of entries.
return redis.call('RPUSH', KEYS[1], ARGV[1])
