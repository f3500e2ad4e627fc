#!lua flags=allow-oom
-- XDEL only marks an entry, so its bytes stay in memory and in each snapshot. This script therefore replaces a stream
-- with a copy of its remaining entries. Each call copies some entries, and the last one also copies the groups.
-- KEYS: stream, its copy, the hash that records erasures.
-- Returns 'done', 'copying', 'restarted' if a deletion has made the copy outdated, or the reason why it cannot continue.
-- From deletions.lua: deletions_of, NO_DELETIONS, server_info.
-- From entry-ids.lua: fields_of.
--@include deletions
local MAX_ENTRIES, MAX_BYTES, MAX_PENDING = 1000, 1000000, 5000
local stream, copy, erasures = unpack(KEYS)
local copying_field, compacted_field = 'copying ' .. stream, 'compacted ' .. stream
local deletions, facts = deletions_of(stream)

-- Returns true if the copy has all entries.
local function copy_entries()
  local newest = redis.call('XREVRANGE', copy, '+', '-', 'COUNT', 1)[1]
  local last_id, count, bytes = newest and newest[1] or '0-0', 0, 0
  while count < MAX_ENTRIES and bytes < MAX_BYTES do
    -- Redis cannot limit a range by its size.
    local entry = redis.call('XRANGE', stream, '(' .. last_id, '+', 'COUNT', 1)[1]
    if not entry then return true end
    last_id = redis.call('XADD', copy, entry[1], unpack(entry[2]))
    for _, text in ipairs(entry[2]) do bytes = bytes + #text end
    count = count + 1
  end
  return false
end

local function copy_group(group)
  local name = group['name']
  redis.call('XGROUP', 'CREATE', copy, name, group['last-delivered-id'], 'ENTRIESREAD', group['entries-read'] or -1)
  -- Without its consumers, the group of another program would seem to have no reader.
  for number, consumer in ipairs(redis.call('XINFO', 'CONSUMERS', stream, name)) do
    if number <= MAX_PENDING then redis.call('XGROUP', 'CREATECONSUMER', copy, name, fields_of(consumer)['name']) end
  end
  for _, pending in ipairs(redis.call('XPENDING', stream, name, '-', '+', MAX_PENDING)) do
    local id, consumer, idle, deliveries = unpack(pending)
    redis.call('XCLAIM', copy, name, consumer, 0, id, 'IDLE', idle, 'RETRYCOUNT', deliveries, 'FORCE', 'JUSTID')
  end
end

-- Raises an error if the copy would block Redis for too long, or make it refuse other writes.
local function check_limits(groups)
  local pending = 0
  for _, group in ipairs(groups) do pending = pending + fields_of(group)['pending'] end
  if pending > MAX_PENDING then error('its groups have more than ' .. MAX_PENDING .. ' pending entries', 0) end
  local limit = tonumber(server_info('memory', 'maxmemory')) or 0
  if limit > 0 and tonumber(server_info('memory', 'used_memory')) > 0.9 * limit then
    error('a copy would fill more than 90% of maxmemory', 0)
  end
end

-- Returns true if the copy has replaced the stream. An error leaves the stream unchanged.
local function continue_copy()
  local groups = redis.call('XINFO', 'GROUPS', stream)
  check_limits(groups)
  if not copy_entries() then
    -- The caller may crash.
    redis.call('PEXPIRE', copy, 60000)
    return false
  end
  redis.call('XSETID', copy, facts['last-generated-id'],
    'ENTRIESADDED', facts['entries-added'], 'MAXDELETEDID', facts['max-deleted-entry-id'])
  for _, group in ipairs(groups) do copy_group(fields_of(group)) end
  redis.call('PERSIST', copy)
  redis.call('RENAME', copy, stream)
  return true
end

local copying, compacted = unpack(redis.call('HMGET', erasures, copying_field, compacted_field))
local is_restarted = copying ~= deletions and redis.call('DEL', copy) == 1
-- Each call writes, so that the WAIT after it also covers the deletions of earlier calls and of other clients.
redis.call('HSET', erasures, copying_field, deletions)
if deletions == NO_DELETIONS or deletions == compacted or facts['length'] == 0 then return 'done' end

local is_ok, result = pcall(continue_copy)
if not is_ok then
  redis.call('DEL', copy)
  return type(result) == 'table' and result.err or result
end
if not result then return is_restarted and 'restarted' or 'copying' end
redis.call('HSET', erasures, compacted_field, deletions)
return 'done'
