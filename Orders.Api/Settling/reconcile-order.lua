-- Checks an order that has been unsettled for too long.
-- KEYS: order, stream, its dead letters, unsettled orders. ARGV: order ID, group that settles it, event ID, the event's fields and values.
-- Returns
--   settled: The order has been settled or deleted, or it is awaiting its payment and its cancellation is scheduled.
--   waiting: The group is handling the event, or has yet to read it.
--   dead: The event is a dead letter, which an operator has to handle.
--   republished: The event was lost, and has been appended to the stream again.
local time = redis.call('TIME')
local function again(answer)
  redis.call('ZADD', KEYS[4], time[1] * 1000 + math.floor(time[2] / 1000), ARGV[1])
  return answer
end
local status, entry = unpack(redis.call('HMGET', KEYS[1], 'status', 'pos'))
if status ~= 'placed' then
  redis.call('ZREM', KEYS[4], ARGV[1])
  return 'settled'
end

local function event_id(fields)
  for i = 1, #fields, 2 do
    if fields[i] == 'event_id' then return fields[i + 1] end
  end
end

-- After a failover, another event may have the same entry ID.
local found = entry and redis.call('XRANGE', KEYS[2], entry, entry)[1]
if found and event_id(found[2]) == ARGV[3] then
  local delivered
  for _, group in ipairs(redis.call('XINFO', 'GROUPS', KEYS[2])) do
    local fields = {}
    for i = 1, #group, 2 do fields[group[i]] = group[i + 1] end
    if fields['name'] == ARGV[2] then delivered = fields['last-delivered-id'] end
  end
  -- If the group does not exist yet, it will start with the first entry.
  if not delivered then return again('waiting') end
  local function parts(text)
    local ms, sequence = string.match(text, '^(%d+)-(%d+)$')
    return tonumber(ms), tonumber(sequence)
  end
  local entry_ms, entry_sequence = parts(entry)
  local ms, sequence = parts(delivered)
  if entry_ms > ms or (entry_ms == ms and entry_sequence > sequence) then return again('waiting') end
  if #redis.call('XPENDING', KEYS[2], ARGV[2], entry, entry, 1) > 0 then return again('waiting') end
end

for _, letter in ipairs(redis.call('XREVRANGE', KEYS[3], '+', '-', 'COUNT', 1000)) do
  if letter[2][2] == ARGV[2] and event_id(letter[2]) == ARGV[3] then return again('dead') end
end

redis.call('HSET', KEYS[1], 'pos', redis.call('XADD', KEYS[2], '*', unpack(ARGV, 4)))
return again('republished')
