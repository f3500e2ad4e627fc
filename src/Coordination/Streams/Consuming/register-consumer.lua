#!lua flags=allow-oom
-- Registers an instance as running, and looks for other running instances with the same consumer name.
-- KEYS: running instances of the group. ARGV: the calling instance, its consumer name, the timeout for silent instances in ms, and the
-- server time in ms of the instance's first call (0 in the first call). Returns the server time in ms, and the number of other instances
-- that have used the name since the first call.
--@include server-ms
local now, others = server_ms(), 0
local instances = redis.call('HGETALL', KEYS[1])
for i = 1, #instances, 2 do
  local seen, name = string.match(instances[i + 1], '^(%d+) (.*)$')
  if not seen or now - seen > tonumber(ARGV[3]) then
    redis.call('HDEL', KEYS[1], instances[i])
  elseif instances[i] ~= ARGV[1] and name == ARGV[2] and ARGV[4] ~= '0' and tonumber(seen) > tonumber(ARGV[4]) then
    others = others + 1
  end
end
redis.call('HSET', KEYS[1], ARGV[1], string.format('%.0f ', now) .. ARGV[2])
redis.call('PEXPIRE', KEYS[1], ARGV[3])
return { now, others }
