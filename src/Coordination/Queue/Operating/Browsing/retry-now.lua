#!lua flags=allow-oom
-- Ends the delay before an event's retry. KEYS: see queue-keys.lua. ARGV: group, entry id, the channel that wakes
-- consumers. Returns 0 if the entry is not pending; otherwise, 1.
-- From queue-keys.lua: delayed, group, info, now, stream, wake_consumers.
-- From retry-ticket.lua: find_retry_ticket.
--@include queue-keys
--@include queue-functions
--@include retry-ticket
local id = ARGV[2]
if not info or not redis.call('XPENDING', stream, group, id, id, 1)[1] then return 0 end
local ticket = find_retry_ticket(id)
if ticket then redis.call('ZADD', delayed, now, ticket) end
wake_consumers(ARGV[3])
return 1
