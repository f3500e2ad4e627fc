#!lua flags=allow-oom
-- KEYS: the reports of one Redis user's instances, and the set of all users with reports.
-- ARGV: the instance's id (32 characters, then the name of its service), its report, the ms after which an instance
-- without a new report counts as stopped, and the user. Returns nothing.
--@include server-ms
local now = server_ms()
redis.call('SADD', KEYS[2], ARGV[4])
if redis.call('HSET', KEYS[1], ARGV[1], string.format('%.0f ', now) .. ARGV[2]) == 0 then return end
-- Only a new instance makes the hash grow, so only its first report deletes the service's outdated reports. A service
-- that has stopped keeps its last reports.
local reports = redis.call('HGETALL', KEYS[1])
for i = 1, #reports, 2 do
  local age = now - (string.match(reports[i + 1], '^%d+') or 0)
  if string.sub(reports[i], 33) == string.sub(ARGV[1], 33) and age > tonumber(ARGV[3]) then redis.call('HDEL', KEYS[1], reports[i]) end
end
