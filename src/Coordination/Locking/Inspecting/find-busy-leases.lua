-- KEYS: the key and the queue of each lease. Returns the key of each lease that has a holder or waiters. Only reads data.
local busy = {}
for i = 1, #KEYS, 2 do
  -- A key that the user may not read, or that has another type, gives an error instead of a number.
  local ttl, waiting = redis.pcall('PTTL', KEYS[i]), redis.pcall('ZCARD', KEYS[i + 1])
  local is_readable = type(ttl) == 'number' and type(waiting) == 'number'
  if is_readable and (ttl ~= -2 or waiting > 0) then busy[#busy + 1] = KEYS[i] end
end
return busy
