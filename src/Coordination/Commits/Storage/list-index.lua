-- KEYS: index. ARGV: count, 1 for descending order, the lowest score, the score before which the range ends and, except for the first
-- page, the score and the id of the last entry so far.
-- Returns the following entries as alternating ids and scores. The last entry need not exist any more.
local index, count, is_descending = KEYS[1], tonumber(ARGV[1]), ARGV[2] == '1'
local from, before, last_score, last_id = ARGV[3], ARGV[4], ARGV[5], ARGV[6]

local function count_below(score)
  return redis.call('ZCOUNT', index, '-inf', '(' .. score)
end

-- Compares bytes, as the index does. The operator < would use the server's locale.
local function precedes(a, b)
  for i = 1, math.min(#a, #b) do
    if a:byte(i) ~= b:byte(i) then return a:byte(i) < b:byte(i) end
  end
  return #a < #b
end

-- Returns the number of entries that precede the last entry, and the number of those that do not follow it.
local function locate_last()
  if tonumber(redis.call('ZSCORE', index, last_id)) == tonumber(last_score) then
    local rank = redis.call('ZRANK', index, last_id)
    return rank, rank + 1
  end
  local low, high = count_below(last_score), redis.call('ZCOUNT', index, '-inf', last_score)
  while low < high do
    local middle = math.floor((low + high) / 2)
    if precedes(redis.call('ZRANGE', index, middle, middle)[1], last_id) then low = middle + 1 else high = middle end
  end
  return low, low
end

-- The page begins at the rank first, and ends before the rank stop.
local first, stop = count_below(from), count_below(before)
if last_id then
  local preceding, passed = locate_last()
  if is_descending then stop = math.min(stop, preceding) else first = math.max(first, passed) end
end
if is_descending then first = math.max(first, stop - count) else stop = math.min(stop, first + count) end
if first >= stop then return {} end
return redis.call('ZRANGE', index, first, stop - 1, 'WITHSCORES')
