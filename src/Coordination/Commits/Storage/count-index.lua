-- KEYS: index. ARGV: the lowest score, the score before which the range ends, and the ids that do not count.
-- Returns the number of the other entries in the range. A single call keeps a concurrent sweep from subtracting an entry twice.
local index, from, before = KEYS[1], ARGV[1], ARGV[2]
local count = redis.call('ZCOUNT', index, from, '(' .. before)
for at = 3, #ARGV do
  local score = tonumber(redis.call('ZSCORE', index, ARGV[at]))
  if score and score >= tonumber(from) and score < tonumber(before) then count = count - 1 end
end
return count
