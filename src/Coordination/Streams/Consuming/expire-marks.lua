-- For scripts that acknowledge entries. KEYS: stream, then optionally the group's unfinished events and the marks of these entries.
-- The last argument is the time in ms for which the marks outlive the acknowledgement. It is removed here.
local window = table.remove(ARGV)
for i = 3, #KEYS do redis.call('PEXPIRE', KEYS[i], window) end
if KEYS[3] then redis.call('ZREM', KEYS[2], unpack(KEYS, 3)) end
