-- KEYS: due times and events of a schedule. ARGV: count, then optionally the due time and the id of the timer after which to start.
-- Returns {id, due time, fields} for each timer, the earliest first. Only reads data.
local first = 0
if ARGV[2] then
  -- If the given timer has fired or been rescheduled, start at its former due time.
  -- The result may then include timers from an earlier page, but it skips none.
  first = tonumber(redis.call('ZSCORE', KEYS[1], ARGV[3])) == tonumber(ARGV[2]) and redis.call('ZRANK', KEYS[1], ARGV[3]) + 1
    or redis.call('ZCOUNT', KEYS[1], '-inf', '(' .. ARGV[2])
end
local timers, found = redis.call('ZRANGE', KEYS[1], first, first + ARGV[1] - 1, 'WITHSCORES'), {}
for i = 1, #timers, 2 do
  local fields = redis.call('HGET', KEYS[2], timers[i])
  found[#found + 1] = { timers[i], tonumber(timers[i + 1]), fields and cmsgpack.unpack(fields) or {} }
end
return found
