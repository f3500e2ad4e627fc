-- A group counts the entries that it has read, so that describe-group.lua can find entries that were deleted unread.
-- Redis has such a count, 'entries-read'. But a failover or a restart can lower it, and newer versions add deleted entries to it.
--
-- The field 'read' of the group's state has an entry id, and the number of entries up to this id that the stream has ever had.
-- It applies only while that is the group's last delivered id. So a group that another client moves raises no false alarm.
--
-- From entry-ids.lua: fields_of, id_before.
-- From queue-keys.lua: now, state, stream.
local read_count = {}

function read_count.format(last_read_id, count)
  return string.format('%s %.0f', last_read_id, count)
end

-- Returns the count in the field, or nil if it is out of date.
function read_count.parse(field, last_read_id)
  local id, count = string.match(field or '', '^(%S+) (%d+)$')
  return id == last_read_id and tonumber(count) or nil
end

-- Returns the minimum number of entries that a group has read or will never read, and whether this number is exact.
-- facts is the reply of XINFO STREAM. unread is the number of entries after last_read_id, or nil if it is unknown.
function read_count.measure(facts, last_read_id, unread)
  local newest_id, oldest = facts['last-generated-id'], facts['first-entry']
  -- A group with a position in the future skips new entries on purpose.
  if id_before(newest_id, last_read_id) then return 0, false end
  if newest_id == last_read_id or not oldest then
    unread = 0
  elseif id_before(last_read_id, oldest[1]) then
    unread = facts['length']
  end
  return facts['entries-added'] - (unread or facts['length']), unread ~= nil
end

-- Returns the number of entries that were deleted before the group had handled them, from the field 'lost' of its state.
-- The number starts again at 0 after an hour without a loss.
function read_count.recent_losses()
  local HOUR = 3600000
  local count, found_at = string.match(redis.call('HMGET', state, 'lost')[1] or '', '^(%d+) (%d+)$')
  return count and now - found_at < HOUR and tonumber(count) or 0
end

function read_count.format_losses(count)
  return string.format('%.0f %.0f', count, now)
end

-- Initializes the count of a new group that starts after an id or at '$'. Earlier deletions do not count as its losses.
function read_count.start(after)
  local facts = fields_of(redis.call('XINFO', 'STREAM', stream))
  local last_read_id = after == '$' and facts['last-generated-id'] or after
  local count, is_exact = read_count.measure(facts, last_read_id)
  redis.call('HSET', state, 'read', is_exact and read_count.format(last_read_id, count) or '')
end
