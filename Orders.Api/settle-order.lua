-- Stores the outcome of a payment. keys: order, unsettled orders, settled orders. args: new status, order ID. Returns 1, or 0 if the order
-- had already been settled. A cancelled or rejected order can still be refunded.
--@include inbox
return inbox(function(keys, args)
  local is_refund = false
  -- Every order in the unsettled set has the status 'placed', so the script reads the status only if the order is not in that set.
  if redis.call('ZREM', keys[2], args[2]) == 0 then
    local status, cancelling = unpack(redis.call('HMGET', keys[1], 'status', 'cancelling'))
    -- After this error, the event is delivered again, so the payment is not lost. Once the order is cancelled, the payment is refunded.
    if args[1] == 'confirmed' and (cancelling or status == 'rejected') then error('The order is being cancelled.') end
    -- An event that was published twice has no effect the second time. The inbox therefore does not need to record the event.
    is_refund = args[1] == 'refunded' and (status == 'cancelled' or status == 'rejected')
    if status ~= 'placed' and status ~= 'awaitingPayment' and not is_refund then return 0, false end
  end
  local entry = redis.call('XADD', keys[3], '*', 'id', args[2])
  -- Resets the event's position to save memory. Deleting the field would need another command.
  redis.call('HSET', keys[1], 'status', args[1], is_refund and 'refunded_at' or 'settled_at', string.match(entry, '^%d+'), 'pos', '0')
  return 1
end, false)
