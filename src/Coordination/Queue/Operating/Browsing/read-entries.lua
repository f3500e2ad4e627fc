-- Reads entries one at a time, because Redis cannot limit a range by its size. Only reads data.
-- KEYS: stream. ARGV: the start and the end of the range, count, 1 to read backwards, and 1 to return large values too.
-- Returns {id, fields, size} for each entry. It may return fewer than count, so only an empty result means the end of the range.
-- From omit-large-values.lua: has_room, omit_large_values.
--@include omit-large-values
local start, is_backwards, found = ARGV[1], ARGV[4] == '1', {}
-- If no entry precedes the start, XREVRANGE reads the whole stream (about 100 ms for 250,000 entries with Redis 7.0.15).
local oldest = is_backwards and redis.call('XRANGE', KEYS[1], '-', start, 'COUNT', 1)[1]
if is_backwards and not oldest then return found end
while #found < tonumber(ARGV[3]) and has_room() do
  local entry = redis.call(is_backwards and 'XREVRANGE' or 'XRANGE', KEYS[1], start, ARGV[2], 'COUNT', 1)[1]
  if not entry then break end
  local fields, size = omit_large_values(entry[2], ARGV[5])
  found[#found + 1] = { entry[1], fields, size }
  if oldest and entry[1] == oldest[1] then break end
  start = '(' .. entry[1]
end
return found
