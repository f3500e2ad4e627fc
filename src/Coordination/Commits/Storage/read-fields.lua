-- KEYS: hash. ARGV: the maximum bytes of the values, the minimum number of values, the number of stamps, and the names of the fields.
-- Returns only the header of each stamp, which are the first fields. Then returns the values of the other fields for as long as they fit.
-- The permissions of a service that only appends allow neither HSTRLEN nor HMGET.
local HEADER_LENGTH = 17
local NAMES_OFFSET = 3
local hash, free_bytes, min_values, stamps = KEYS[1], tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])

local result = {}
for i = 1, stamps do
  local value = redis.call('HGET', hash, ARGV[NAMES_OFFSET + i])
  result[i] = value and string.sub(value, 1, HEADER_LENGTH)
end

for i = stamps + 1, #ARGV - NAMES_OFFSET do
  local value = redis.call('HGET', hash, ARGV[NAMES_OFFSET + i])
  if value then free_bytes = free_bytes - #value end
  if free_bytes < 0 and i > stamps + min_values then break end
  result[i] = value
end
return result
