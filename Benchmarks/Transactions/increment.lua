-- The hand-written counterpart of TransactionClient.AddAsync. KEYS: the stream, then the counters. ARGV: the fields of the event.
local counter
for i = 2, #KEYS do
  local stored = redis.call('GET', KEYS[i])
  counter = stored and cjson.decode(stored) or { value = 0 }
  counter.value = counter.value + 1
  redis.call('SET', KEYS[i], cjson.encode(counter))
end
redis.call('XADD', KEYS[1], '*', 'value', counter.value, unpack(ARGV))
return counter.value
