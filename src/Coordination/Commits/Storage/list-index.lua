-- KEYS: index. ARGV: count, 1 for descending order and, except for the first page, the score and the id of the last entry so far.
-- Returns the following entries as alternating ids and scores. The last entry need not exist any more.
local index, count, is_descending, score, id = KEYS[1], tonumber(ARGV[1]), ARGV[2] == '1', ARGV[3], ARGV[4]

-- Compares bytes, as the index does. The operator < would use the server's locale.
local function precedes(a, b)
  for i = 1, math.min(#a, #b) do
    if a:byte(i) ~= b:byte(i) then return a:byte(i) < b:byte(i) end
  end
  return #a < #b
end

-- The rank at which the page starts or, in descending order, before which it ends.
local low = is_descending and redis.call('ZCARD', index) or 0
if score then
  local high = redis.call('ZCOUNT', index, '-inf', score)
  low = redis.call('ZCOUNT', index, '-inf', '(' .. score)
  while low < high do
    local middle = math.floor((low + high) / 2)
    local other = redis.call('ZRANGE', index, middle, middle)[1]
    if precedes(other, id) or (other == id and not is_descending) then low = middle + 1 else high = middle end
  end
end
if not is_descending then return redis.call('ZRANGE', index, low, low + count - 1, 'WITHSCORES') end
return low > 0 and redis.call('ZRANGE', index, math.max(0, low - count), low - 1, 'WITHSCORES') or {}
