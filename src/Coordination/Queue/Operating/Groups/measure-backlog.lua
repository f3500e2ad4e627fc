-- KEYS: see queue-keys.lua. ARGV: group, tenant.
-- Returns the number of the tenant's unfinished events, and an entry id after which only later ones follow. Only reads data.
-- From queue-keys.lua: info, sizes.
--@include queue-keys
return { tonumber(redis.call('ZSCORE', sizes, ARGV[2])) or 0, info and info['last-delivered-id'] or '0-0' }
