--@include fencing
-- Returns an order's items to stock. KEYS: product, reservation, deadlines. ARGV: fencing token, the reservation's member in the deadlines,
-- time in ms to keep the reservation afterwards and, if the order was placed, the quantity, which is needed if the reservation has expired.
-- Returns given, nothing or stale.
if redis.call('EXISTS', KEYS[1]) == 0 then
  redis.call('ZREM', KEYS[3], ARGV[2])
  return 'nothing'
end
if not fencing_accepts(KEYS[1], ARGV[1]) then return 'stale' end
local quantity, returned = unpack(redis.call('HMGET', KEYS[2], 'quantity', 'returned'))
-- If the reservation has an expiry or has expired, count-sales.lua has already counted its items as sold.
local counted = redis.call('PTTL', KEYS[2]) ~= -1
if not returned then quantity = quantity or ARGV[4] end
-- Marks the reservation as returned. This rejects delayed attempts to reserve the items, and makes it safe to repeat this script.
redis.call('DEL', KEYS[2])
redis.call('HSET', KEYS[2], 'returned', 1)
redis.call('PEXPIRE', KEYS[2], ARGV[3])
redis.call('ZREM', KEYS[3], ARGV[2])
if not quantity then return 'nothing' end
if counted then
  redis.call('HINCRBY', KEYS[1], 'on_hand', quantity)
  redis.call('HINCRBY', KEYS[1], 'sold', -quantity)
else
  redis.call('HINCRBY', KEYS[1], 'reserved', -quantity)
end
return 'given'
