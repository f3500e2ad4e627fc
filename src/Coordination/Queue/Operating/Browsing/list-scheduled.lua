-- KEYS: due times and events of a schedule. ARGV: count, 1 to return large values too, 1 to skip the timer at which to start, then
-- optionally the due time and the id of this timer.
-- Returns {"due time/id", fields, size} for each timer, the earliest first. It may return fewer than count. Only reads data.
-- From omit-large-values.lua: has_room, omit_large_values.
--@include omit-large-values
local first = 0
if ARGV[4] then
  -- If the given timer has fired or been rescheduled, start at its former due time.
  -- The result may then include timers from an earlier page, but it skips none.
  first = tonumber(redis.call('ZSCORE', KEYS[1], ARGV[5])) == tonumber(ARGV[4]) and redis.call('ZRANK', KEYS[1], ARGV[5]) + ARGV[3]
    or redis.call('ZCOUNT', KEYS[1], '-inf', '(' .. ARGV[4])
end
local timers, found = redis.call('ZRANGE', KEYS[1], first, first + ARGV[1] - 1, 'WITHSCORES'), {}
for i = 1, #timers, 2 do
  if not has_room() then break end
  local packed = redis.call('HGET', KEYS[2], timers[i])
  local position = string.format('%.0f/', timers[i + 1]) .. timers[i]
  local fields, size = omit_large_values(packed and cmsgpack.unpack(packed) or {}, ARGV[2])
  found[#found + 1] = { position, fields, size }
end
return found
