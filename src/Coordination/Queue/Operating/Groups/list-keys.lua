-- KEYS: see queue-keys.lua. ARGV: group, count. Returns {key, its unfinished entries, 1 if it is paused, the ms for which it is held}
-- for the largest keys, the paused ones, and those with the longest holds. A key can occur twice. Only reads data.
-- From queue-keys.lua: holds, now, PAUSED, sizes.
--@include queue-keys
local found = {}
local function add(keys)
  for _, key in ipairs(keys) do
    local hold = tonumber(redis.call('ZSCORE', holds, key)) or 0
    local is_paused = hold == PAUSED
    local held_for = is_paused and 0 or math.max(0, hold - now)
    found[#found + 1] = { key, tonumber(redis.call('ZSCORE', sizes, key)) or 0, is_paused and 1 or 0, held_for }
  end
end
add(redis.call('ZRANGE', sizes, 0, ARGV[2] - 1, 'REV'))
add(redis.call('ZRANGE', holds, PAUSED, PAUSED, 'BYSCORE', 'LIMIT', 0, ARGV[2]))
for _, key in ipairs(redis.call('ZRANGE', holds, PAUSED - 1, now, 'BYSCORE', 'REV', 'LIMIT', 0, ARGV[2])) do
  -- The streams of a group share their holds, so this stream may have no event of the key.
  if redis.call('ZSCORE', sizes, key) then add({ key }) end
end
return found
