-- The hand-written counterpart of TransactionClient.AddAsync. KEYS: the counter, the stream. ARGV: the fields of the event.
local stored = redis.call('GET', KEYS[1])
local counter = stored and cjson.decode(stored) or { value = 0 }
counter.value = counter.value + 1
redis.call('SET', KEYS[1], cjson.encode(counter))
redis.call('XADD', KEYS[2], '*', 'value', counter.value, unpack(ARGV))
return counter.value
