-- KEYS: see queue-keys.lua. ARGV: group, operation, its argument, the channel that wakes consumers. The operations are
-- create (with the id after which the group reads), delete (with the next generation), hold (with the ms), pause and resume.
-- Returns 0 if the group already exists (create) or does not exist (all others).
-- From queue-keys.lua: clear_queue, group, info, now, state, stream, wake_consumers.
-- From read-count.lua: read_count.
--@include queue-keys
--@include read-count
local operation, argument = ARGV[2], ARGV[3]
if operation == 'create' then
  if info then return 0 end
  redis.call('XGROUP', 'CREATE', stream, group, argument, 'MKSTREAM')
  -- A group's silence counts from 'seen'. Without it, old entries would make a new group look forgotten.
  redis.call('HSET', state, 'managed', 1, 'seen', now)
  read_count.start(argument)
  clear_queue()
  wake_consumers(ARGV[4])
  return 1
end
-- A group may exist only in other partitions so far. Its pause must apply here too.
if operation == 'pause' then
  redis.call('HSET', state, 'paused', 1)
elseif operation == 'hold' then
  redis.call('HSET', state, 'held', math.max(now + argument, redis.call('HGET', state, 'held') or 0))
else
  redis.call('HDEL', state, 'paused', 'held')
end
if operation == 'delete' and tonumber(argument) > tonumber(redis.call('HGET', state, 'generation') or 0) then
  if info then redis.call('XGROUP', 'DESTROY', stream, group) end
  clear_queue()
  redis.call('HDEL', state, 'managed', 'read', 'lost')
  redis.call('HSET', state, 'generation', argument)
end
wake_consumers(ARGV[4])
return info and 1 or 0
