#!lua flags=allow-oom
-- KEYS: the hash with the groups that a service has run.
-- ARGV: the field of a group, and its description, or an empty string to delete it. Returns nothing.
if ARGV[2] == '' then
  redis.call('HDEL', KEYS[1], ARGV[1])
else
  redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
end
