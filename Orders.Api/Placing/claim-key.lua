-- Assigns an order ID to an idempotency key. KEYS: idempotency key. ARGV: order ID, hash of the request, time in ms to store both. Returns
-- the order ID and hash of the first request with the key, and 1 if this is the first request.
local first = redis.call('HMGET', KEYS[1], 'order_id', 'request')
if first[1] then
  -- Writes the key again, because WAIT covers only writes.
  redis.call('HSET', KEYS[1], 'order_id', first[1])
  return { first[1], first[2], 0 }
end
redis.call('HSET', KEYS[1], 'order_id', ARGV[1], 'request', ARGV[2])
redis.call('PEXPIRE', KEYS[1], ARGV[3])
return { ARGV[1], ARGV[2], 1 }
