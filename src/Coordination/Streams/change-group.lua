-- KEYS: stream, state of the group, and except for create: an unused key, and StreamKeys.HoldOf.
-- ARGV: group, operation, the id after which a new group reads (create) or the next epoch (delete), the channel that wakes consumers.
-- The operations are create, delete, pause and resume. Returns 0 if the group already exists (create) or does not exist (all others).
--@include find-group
local operation = ARGV[2]
if operation == 'create' then
  if info then return 0 end
  redis.call('XGROUP', 'CREATE', KEYS[1], name, ARGV[3], 'MKSTREAM')
  return 1
end
-- A group may exist only in other partitions so far. Its pause must apply here too.
if operation == 'pause' then
  redis.call('HSET', KEYS[2], 'paused', 1)
else
  redis.call('HDEL', KEYS[2], 'paused')
  redis.call('DEL', KEYS[4])
end
if operation == 'delete' and tonumber(ARGV[3]) > epoch then
  if info then redis.call('XGROUP', 'DESTROY', KEYS[1], name) end
  redis.call('HSET', KEYS[2], 'epoch', ARGV[3])
end
-- Consumers also poll, so a missing PUBLISH permission only delays them.
redis.pcall('PUBLISH', ARGV[4], 'state')
return info and 1 or 0
