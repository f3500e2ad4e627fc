#!lua flags=allow-oom
-- KEYS: one for each event type that the calling instance handles. ARGV: ms to keep them. Returns nothing.
for _, key in ipairs(KEYS) do
  redis.call('SET', key, 1, 'PX', ARGV[1])
end
