#!lua flags=allow-oom
-- KEYS: the hash with the retention of each publisher.
-- ARGV: the name of the service, its retention in ms and a line for each required group.
if redis.call('HGET', KEYS[1], ARGV[1]) ~= ARGV[2] then redis.call('HSET', KEYS[1], ARGV[1], ARGV[2]) end
