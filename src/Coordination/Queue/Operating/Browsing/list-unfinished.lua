-- Redis calls each unfinished event that a group has read pending. This script divides them as describe-group.lua does.
-- KEYS: see queue-keys.lua. ARGV: group, the start of the range, the maximum number of selected events, and 1 to select those that wait
-- for their turn, or 0 to select those that are running or wait for a retry.
-- Returns {id, 1 if it is selected, its consumer if it is running, the bytes read for it} for each examined event. Only an empty
-- result means the end of the range. Only reads data.
-- From queue-keys.lua: BACKLOG, blocked, delayed, group, info, ready, size_of, stream, unreadable.
-- From retry-ticket.lua: find_retry_ticket.
--@include queue-keys
--@include queue-functions
--@include retry-ticket
if not info then return {} end
local MAX_EXAMINED, MAX_BYTES = 100, 131072
local wants_waiting = ARGV[4] == '1'
local waiting_count = redis.call('ZCARD', ready) + redis.call('ZCARD', blocked) + redis.call('ZCARD', unreadable)
local wanted_count = wants_waiting and waiting_count or info['pending'] - waiting_count
if wanted_count == 0 then return {} end

local has_retries = redis.call('EXISTS', delayed) == 1

-- Also returns the size of the entry, or nil if it did not read the entry.
local function is_waiting(id, consumer)
  if consumer ~= BACKLOG or waiting_count == 0 then return false end
  if not has_retries then return true end
  local ticket, size = find_retry_ticket(id)
  return ticket == nil, size
end

local function measure(id)
  local entry = redis.call('XRANGE', stream, id, id)[1]
  return entry and size_of(entry)
end

local rows, room, bytes = {}, tonumber(ARGV[3]), 0
for i, pending in ipairs(redis.call('XPENDING', stream, group, ARGV[2], '+', MAX_EXAMINED)) do
  local id, consumer = pending[1], pending[2]
  local waits, size = is_waiting(id, consumer)
  local is_selected = waits == wants_waiting
  -- The caller loads all selected events at once.
  if is_selected and not size then size = measure(id) end
  rows[i] = { id, is_selected and 1 or 0, consumer ~= BACKLOG and consumer, size or 0 }
  bytes = bytes + (size or 0)
  if is_selected then room = room - 1 end
  if room == 0 or bytes > MAX_BYTES then break end
end
return rows
