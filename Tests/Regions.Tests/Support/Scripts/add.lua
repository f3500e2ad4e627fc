-- KEYS: a list. ARGV: the value to append. Returns the length of the list.
return redis.call('RPUSH', KEYS[1], ARGV[1])
