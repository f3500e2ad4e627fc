-- KEYS: one for each event type that the calling instance handles. ARGV: ms to keep them. Returns nothing.
for _, key in ipairs(KEYS) do
  -- When memory is full, Redis accepts SET only after another write. The group must start anyway, so that it can drain its stream.
  redis.call('DEL', key)
  redis.call('SET', key, 1, 'PX', ARGV[1])
end
