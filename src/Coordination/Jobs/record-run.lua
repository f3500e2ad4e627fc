-- KEYS: record of a recurring job. ARGV: fencing token, then the fields to write, each followed by its value. Returns the last occurrence,
-- the number of its attempts (0 if the occurrence is finished), the requests of an operator (1 for a pause, 1 for a run), and the server
-- time in µs.
--@include fencing
--@include server-us
if not fencing_accepts(KEYS[1], ARGV[1]) then return redis.error_reply('ASPIREREDIS_FENCED another instance runs the job') end
if ARGV[2] then redis.call('HSET', KEYS[1], unpack(ARGV, 2)) end
local record = redis.call('HMGET', KEYS[1], 'occurrence', 'attempts', 'paused', 'requested')
record[5] = server_us()
return record
