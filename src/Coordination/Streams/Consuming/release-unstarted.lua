-- KEYS: stream, attempts. ARGV: group, consumer, idle time in ms, entry ids. Releases entries that the consumer has not started to handle.
-- The idle time lets other consumers claim them, and this delivery does not count. Newer servers have XNACK ... SILENT for this.
for i = 4, #ARGV do
  local pending = redis.call('XPENDING', KEYS[1], ARGV[1], ARGV[i], ARGV[i], 1, ARGV[2])[1]
  local ended = string.match(redis.call('HGET', KEYS[2], ARGV[i]) or '', '"ended":(%d+)') or 0
  if pending and pending[4] > tonumber(ended) then
    redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[2], 0, ARGV[i], 'IDLE', ARGV[3], 'RETRYCOUNT', pending[4] - 1, 'JUSTID')
  end
end
return 1
