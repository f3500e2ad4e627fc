-- Marks an order as awaiting its payment, and schedules its cancellation. KEYS: order, unsettled orders, keys of the scheduled event.
-- ARGV: order ID, arguments of the scheduled event. Returns 1, or 0 if the order's status is not 'placed'.
--@include schedule
if redis.call('HGET', KEYS[1], 'status') ~= 'placed' then return 0 end
schedule(KEYS, 3, ARGV, 2)
-- Without this, settle-order.lua could confirm the order while it is being cancelled.
redis.call('ZREM', KEYS[2], ARGV[1])
redis.call('HSET', KEYS[1], 'status', 'awaitingPayment', 'awaiting_payment_since', server_ms())
return 1
