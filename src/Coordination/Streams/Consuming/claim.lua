-- Delivers pending entries again. XREADGROUP with an id cannot select entries, and does not return their delivery counts.
-- KEYS: stream, attempts. ARGV: group, consumer, 1 to claim the entries of other consumers too, entry ids.
-- Returns {ids of entries that exist but are no longer pending, entries, ids of deleted entries}.
--@include entry-ids
--@include with-attempts
local dropped, entries, deleted = {}, {}, {}
local function is_delivered(id)
  for _, group in ipairs(redis.call('XINFO', 'GROUPS', KEYS[1])) do
    local info = fields_of(group)
    if info['name'] == ARGV[1] then return not id_before(info['last-delivered-id'], id) end
  end
  return false
end
for i = 4, #ARGV do
  local id = ARGV[i]
  local pending = redis.call('XPENDING', KEYS[1], ARGV[1], id, id, 1)[1]
  if not pending then
    if redis.call('XRANGE', KEYS[1], id, id)[1] and is_delivered(id) then dropped[#dropped + 1] = id end
    redis.call('HDEL', KEYS[2], id)
  elseif pending[2] == ARGV[2] or ARGV[3] == '1' or pending[2] == '(backlog)' then
    -- Sorting an entry into the queue of its fairness key does not count as a delivery. See key-queues.lua.
    local is_first = pending[2] == '(backlog)' and not redis.call('HGET', KEYS[2], id)
    local deliveries = is_first and 1 or pending[4] + 1
    local claimed = redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[2], 0, id, 'RETRYCOUNT', deliveries)[1]
    if claimed then
      entries[#entries + 1] = with_attempts(claimed, deliveries)
    else
      deleted[#deleted + 1] = id
      redis.call('HDEL', KEYS[2], id)
    end
  end
end
return { dropped, entries, deleted }
