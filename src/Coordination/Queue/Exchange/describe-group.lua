-- KEYS: see queue-keys.lua. ARGV: group. Returns an empty array if the group does not exist; otherwise an array of
--   the lag, which includes overdue scheduled events, or -1 if it is unknown;
--   the number of events that are running or wait for a retry;
--   the age in ms of the oldest unfinished event that the group has read, or -1;
--   the number of dead letters;
--   the ms for which events have waited without a call from any consumer, or -1 if none is waiting;
--   1 if the group is paused;
--   the ms until the next timer is due, or -1 if there is none;
--   the number of consumers if the group belongs to another program, or -1;
--   the number of entries that were recently deleted before the group had handled them;
--   1 if list-keys.lua may find a tenant;
--   the ms for which a handler still holds the whole group, or -1;
--   the ms of the longest wait of a tenant, which is a year for a pause, or -1.
-- From entry-ids.lua: fields_of.
-- From queue-keys.lua: blocked, dead_letters, group, holds, info, large, now, PAUSED, ready, schedule, size_of, sizes, state, stream.
-- From queue-keys.lua: unreadable.
-- From read-count.lua: read_count.
--@include queue-keys
--@include read-count
if not info then return {} end

-- Stores fields in the group's state, unless the caller may only read. A refused command would fill the server's ACL log.
local function remember(...)
  if redis.acl_check_cmd and not redis.acl_check_cmd('HSET', state, ...) then return end
  redis.pcall('HSET', state, ...)
end

-- Returns the time since which an entry has waited. Another program or a wrong clock can create an id in the future.
-- The wait of such an entry starts when this script first sees it, and is stored in a field of the group's state.
local function time_of(id, field)
  local seen_id, seen_at = string.match(redis.call('HMGET', state, field)[1] or '', '^(%S+) (%d+)$')
  if seen_id == id then return tonumber(seen_at) end
  local time = tonumber(string.match(id, '^%d+'))
  if time > now then remember(field, string.format('%s %.0f', id, now)) end
  return time
end

-- Returns the number of unread entries, or nil if they are many or large, and the id of the first one.
-- Redis cannot list ids without their entries, so the group's state remembers where large ones begin.
local function count_unread(remembered)
  local MAX_COUNT, MAX_BYTES, STEP = 100, 65536, 8
  local last_read_id = info['last-delivered-id']
  local remembered_after, remembered_first = string.match(remembered or '', '^(%S+) (%S+)$')
  if remembered_after == last_read_id then return nil, remembered_first end

  local after, step, count, bytes, first = last_read_id, 1, 0, 0, nil
  while count < MAX_COUNT and bytes < MAX_BYTES do
    local entries = redis.call('XRANGE', stream, '(' .. after, '+', 'COUNT', step)
    for _, entry in ipairs(entries) do
      first = first or entry[1]
      after = entry[1]
      bytes = bytes + size_of(entry)
    end
    count = count + #entries
    if #entries < step then return count, first end
    step = STEP
  end
  remember('many-unread', last_read_id .. ' ' .. first)
  return nil, first
end

-- Returns the time of the last read by a consumer of another program, or 0.
local function last_external_read()
  local latest = 0
  for _, consumer in ipairs(redis.call('XINFO', 'CONSUMERS', stream, group)) do
    latest = math.max(latest, now - fields_of(consumer)['idle'])
  end
  return latest
end

-- Adds the entries that were deleted unread to the recent losses, and returns these. settle.lua adds those that were read.
-- The library itself deletes only entries that all groups have read, so its trimming and erasure never count.
local function count_lost(unread, read_field)
  local total = read_count.recent_losses()
  local last_read_id = info['last-delivered-id']
  local counted = read_count.parse(read_field, last_read_id)
  local passed, is_exact = read_count.measure(fields_of(redis.call('XINFO', 'STREAM', stream)), last_read_id, unread)
  local new_field = read_count.format(last_read_id, passed)
  if counted and passed > counted then
    total = total + passed - counted
    remember('read', new_field, 'lost', read_count.format_losses(total))
  elseif is_exact and passed ~= counted then
    -- The count was unknown, for example because the group has started in the middle of the stream.
    remember('read', new_field)
  end
  return total
end

-- Returns the time at which the last wait of a tenant ends, or 0. Returns nil if it is unknown, because only the group's
-- consumers and operators may read it.
local function last_tenant_hold()
  if redis.acl_check_cmd and not redis.acl_check_cmd('ZRANGE', holds, '0', '0') then return nil end
  local last = redis.pcall('ZRANGE', holds, -1, -1, 'WITHSCORES')
  if last.err then return nil end
  return tonumber(last[2]) or 0
end

local function may_have_tenants(last_hold)
  if not last_hold or last_hold == PAUSED then return true end
  return info['pending'] > 0 and redis.call('EXISTS', sizes) == 1
end

local function time_until(time)
  local YEAR = 365 * 86400000
  return time and time > now and math.min(time - now, YEAR) or -1
end

local is_managed, is_paused, held_until, seen, remembered, read_field =
  unpack(redis.call('HMGET', state, 'managed', 'paused', 'held', 'seen', 'many-unread', 'read'))
local next_timer = tonumber(redis.call('ZRANGE', schedule, 0, 0, 'WITHSCORES')[2])
local until_timer = next_timer and math.max(0, next_timer - now) or -1
local age, queued, waiting_since = -1, 0, next_timer or now
if info['pending'] > 0 then
  queued = redis.call('ZCARD', ready) + redis.call('ZCARD', blocked) + redis.call('ZCARD', unreadable)
  local oldest = time_of(redis.call('XPENDING', stream, group)[2], 'oldest-pending')
  age = math.max(0, now - oldest)
  if is_managed then waiting_since = math.min(waiting_since, oldest) end
end

local lag, unread = info['lag'] or -1, nil
-- After a failover, the lag that Redis reports can be too high by hundreds of thousands, and is never corrected. The reason is that a
-- replica counts fewer reads than its primary (seen with Redis 7.0.15). If only a few small entries are waiting, count them instead.
if info['pending'] == 0 or redis.call('EXISTS', large) == 0 then
  local count, first = count_unread(remembered)
  unread = count
  lag = count or lag
  if first then waiting_since = math.min(waiting_since, time_of(first, 'oldest-unread')) end
end

local overdue = until_timer == 0 and redis.call('ZCOUNT', schedule, '-inf', now) or 0
if lag >= 0 then lag = lag + queued + overdue end

if lag ~= 0 and not is_managed then seen = last_external_read() end
local silence = lag == 0 and -1 or math.max(0, now - math.max(waiting_since, seen or 0))
local pending = math.max(0, info['pending'] - queued)
local external = is_managed and -1 or info['consumers']
local lost = is_managed and count_lost(unread, read_field) or 0
local dead = redis.call('XLEN', dead_letters)
local paused = is_managed and is_paused and 1 or 0
local last_hold = last_tenant_hold()
local tenants = may_have_tenants(last_hold) and 1 or 0
local group_hold, tenant_hold = time_until(tonumber(held_until)), time_until(last_hold)
return { lag, pending, age, dead, silence, paused, until_timer, external, lost, tenants, group_hold, tenant_hold }
