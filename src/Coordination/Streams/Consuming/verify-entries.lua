-- Checks that handled entries exist on this server and contain the same events, before they are acknowledged by their ids. After a
-- failover, an entry can be missing, or its id can belong to another event.
-- KEYS: stream, attempts. ARGV: group, then alternating entry ids and event ids. Returns for each entry 1 if it is the same event, 0 if
-- it is another event, and -1 if it does not exist.
--@include event-entry
local verified = {}
for i = 2, #ARGV, 2 do
  local same = is_event(KEYS[1], ARGV[i], ARGV[i + 1])
  verified[i / 2] = same and 1 or same == nil and -1 or 0
  -- The entry was trimmed or never replicated. Acknowledge its id now, while no other event has it. If the clock of the new primary is
  -- behind, it may still give this id to another event.
  if same == nil then
    redis.call('XACK', KEYS[1], ARGV[1], ARGV[i])
    redis.call('HDEL', KEYS[2], ARGV[i])
  end
end
return verified
