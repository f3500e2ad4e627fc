-- KEYS: one hash for each call. ARGV: one value for each call. Stores the value and the size of the batch.
for i, key in ipairs(KEYS) do redis.call('HSET', key, 'value', ARGV[i], 'batch', #KEYS) end
