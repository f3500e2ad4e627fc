-- For scripts that acknowledge entries. Deletes the records of their attempts, and sets an expiry on their marks, the
-- keys that record the handlers' commits.
-- KEYS: stream, attempts, then optionally the group's unfinished events and the marks of these entries.
-- ARGV: group, entry ids, the time in ms for which the marks outlive the acknowledgement. The last argument is removed here.
local window = table.remove(ARGV)
for i = 4, #KEYS do redis.call('PEXPIRE', KEYS[i], window) end
if KEYS[4] then redis.call('ZREM', KEYS[3], unpack(KEYS, 4)) end
redis.call('HDEL', KEYS[2], unpack(ARGV, 2))
