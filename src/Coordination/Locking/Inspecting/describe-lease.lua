-- Returns {value of the lease or '', ms until it expires, number of waiters, last fencing token or '0'}. Only reads data.
-- KEYS: lease, queue, last fencing token.
local waiting = redis.call('ZCARD', KEYS[2])
if waiting > 0 then
  -- A star marks a waiter that was handed the lease but has not confirmed it yet. It no longer counts as waiting.
  local head = redis.call('ZRANGE', KEYS[2], 0, 0)[1]
  if string.sub(head, 1, 1) == '*' then waiting = waiting - 1 end
end
local last = redis.call('GET', KEYS[3])
return { redis.call('GET', KEYS[1]) or '', redis.call('PTTL', KEYS[1]), waiting, last or '0' }
