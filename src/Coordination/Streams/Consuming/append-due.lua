#!lua flags=allow-oom
-- KEYS: stream, due times and events of its schedule. Appends up to 100 events that are due. Returns the ms until the next event is due,
-- or -1 if none is scheduled.
--@include server-ms
local now = server_ms()
for _, id in ipairs(redis.call('ZRANGE', KEYS[2], '-inf', now, 'BYSCORE', 'LIMIT', 0, 100)) do
  local fields = redis.call('HGET', KEYS[3], id)
  if fields then redis.call('XADD', KEYS[1], '*', unpack(cmsgpack.unpack(fields))) end
  -- Remove the event last. If XADD fails, the script ends and the event stays scheduled.
  redis.call('ZREM', KEYS[2], id)
  redis.call('HDEL', KEYS[3], id)
end
local next = redis.call('ZRANGE', KEYS[2], 0, 0, 'WITHSCORES')[2]
return next and math.max(0, next - now) or -1
