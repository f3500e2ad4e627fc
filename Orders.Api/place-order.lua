-- Stores an order and publishes its event. KEYS: order, key that marks the order as closed, stream, unsettled orders, the customer's
-- orders, idempotency key if there is one, the reservation's receipts. ARGV: order ID, time in ms to keep the idempotency key or '', number
-- of fields and values of the order, the order's fields and values, the event's fields and values. If there are no fields, only the first
-- two keys are needed, and the script does not create the order. Returns placed, existed, closed or unreserved.
if ARGV[3] == '0' or redis.call('EXISTS', KEYS[1], KEYS[2]) > 0 then
  local placed_at = redis.call('HGET', KEYS[1], 'placed_at')
  -- Inventory.Api closes an order before it returns the items to stock.
  if not placed_at then return 'closed' end
  -- Writes the order again, because WAIT covers only writes, and the earlier attempt may not have reached any replica.
  redis.call('HSET', KEYS[1], 'placed_at', placed_at)
  return 'existed'
end
-- A failover may have lost the reservation or the idempotency key. If both exist, they become durable together with the order.
local receipts = 6
if ARGV[2] ~= '' then
  if redis.call('HGET', KEYS[6], 'order_id') ~= ARGV[1] then return 'unreserved' end
  receipts = 7
end
if receipts <= #KEYS and redis.call('EXISTS', unpack(KEYS, receipts)) < #KEYS - receipts + 1 then return 'unreserved' end
if ARGV[2] ~= '' then redis.call('PEXPIRE', KEYS[6], ARGV[2]) end
local last = 3 + tonumber(ARGV[3])
local entry = redis.call('XADD', KEYS[3], '*', unpack(ARGV, last + 1))
-- reconcile-order.lua uses the event's position in the stream to detect a lost event.
redis.call('HSET', KEYS[1], 'pos', entry, unpack(ARGV, 4, last))
redis.call('ZADD', KEYS[4], string.match(entry, '^%d+'), ARGV[1])
redis.call('ZADD', KEYS[5], '0', ARGV[1])
return 'placed'
