-- Acknowledges entries, and deletes those that every group has acknowledged. Newer servers have XACKDEL ... ACKED for this.
-- For KEYS and ARGV, see finish-entries.lua.
--@include entry-ids
-- Returns true if a group has not received or not acknowledged the entry yet.
local function still_needed(stream, groups, id)
  for _, group in ipairs(groups) do
    local info = fields_of(group)
    if id_before(info['last-delivered-id'], id)
        or (info['pending'] > 0 and redis.call('XPENDING', stream, info['name'], id, id, 1)[1]) then
      return true
    end
  end
  return false
end
local groups = redis.call('XINFO', 'GROUPS', KEYS[1])
for i = 2, #ARGV - 1 do
  redis.call('XACK', KEYS[1], ARGV[1], ARGV[i])
  if not still_needed(KEYS[1], groups, ARGV[i]) then redis.call('XDEL', KEYS[1], ARGV[i]) end
end
--@include finish-entries
return 1
