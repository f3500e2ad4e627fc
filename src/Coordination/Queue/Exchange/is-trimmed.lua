-- KEYS: see queue-keys.lua. ARGV: group. Returns 1 if the group exists, and the stream has lost entries other than erased ones.
-- From entry-ids.lua: fields_of.
-- From queue-keys.lua: erased, info, stream.
--@include queue-keys
if not info then return 0 end
local facts = fields_of(redis.call('XINFO', 'STREAM', stream))
local erased_count = redis.call('HGET', erased, 'entries') or 0
return facts['entries-added'] > facts['length'] + erased_count and 1 or 0
