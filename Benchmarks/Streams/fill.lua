-- Appends many entries that differ only in their event ID and ordering key. KEYS: stream. ARGV: first number, number of entries, number of
-- ordering keys or 0, then the fields of an entry, beginning with the event ID.
local keys, fields = tonumber(ARGV[3]), { unpack(ARGV, 4) }
local count = #fields
for n = tonumber(ARGV[1]), ARGV[1] + ARGV[2] - 1 do
  fields[2] = string.format('019aba9c-0000-7000-8000-%012d', n)
  if keys > 0 then
    fields[count + 1] = 'ordering_hash'
    fields[count + 2] = string.sub(redis.sha1hex(n % keys), 1, 12)
  end
  redis.call('XADD', KEYS[1], '*', unpack(fields))
end
return 1
