-- Restarts a group by replacing it with one whose epoch (see find-group.lua) is higher. KEYS: stream, state of the
-- group, the count of erased entries. ARGV: group, the id after which the new group reads, its epoch or 0 to change
-- nothing, the channel that wakes consumers.
-- Returns the epoch before the call, or -1 if entries are missing.
--@include find-group
local after = ARGV[2]
if after ~= '$' and redis.call('EXISTS', KEYS[1]) == 1 then
  local stream = fields_of(redis.call('XINFO', 'STREAM', KEYS[1]))
  -- Redis does not record the last trimmed id. It is known only to be lower than the id of the first remaining entry.
  local first = stream['first-entry'] and stream['first-entry'][1] or stream['last-generated-id']
  local may_be_missing = id_before(ARGV[2], first) or id_before(ARGV[2], stream['max-deleted-entry-id'])
  -- Nobody should handle erased entries again, so they do not count as missing.
  local erased = redis.call('HGET', KEYS[3], 'entries') or 0
  if stream['entries-added'] > stream['length'] + erased and may_be_missing then return -1 end
  -- With a position in the future, the group would silently skip new events until then.
  if id_before(stream['last-generated-id'], after) then after = '$' end
end
if tonumber(ARGV[3]) > epoch then
  redis.call('XGROUP', 'CREATE', KEYS[1], ARGV[1] .. '#' .. ARGV[3], after, 'MKSTREAM')
  redis.call('HSET', KEYS[2], 'epoch', ARGV[3])
  redis.call('XGROUP', 'DESTROY', KEYS[1], name)
  redis.pcall('PUBLISH', ARGV[4], 'state')
elseif ARGV[3] ~= '0' then
  -- WAIT covers only the writes of its own connection, so a retry must write too.
  redis.call('HSET', KEYS[2], 'epoch', epoch)
end
return epoch
