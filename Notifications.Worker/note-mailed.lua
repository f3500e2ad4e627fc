-- Records in each order the time at which its email was sent, and acknowledges the email requests.
-- KEYS for each email: stream of email requests, order.
-- ARGV for each email: consumer group (the same for all), entry ID, event ID ('' if the event is durable), time in ms.
--@include event-entry
local handled = {}
for i = 1, #KEYS / 2 do
  local stream, order = KEYS[2 * i - 1], KEYS[2 * i]
  local entry, event_id, time = unpack(ARGV, 4 * i - 2, 4 * i)
  -- Without this check, the write would recreate a deleted order.
  if redis.call('HEXISTS', order, 'placed_at') == 1 then redis.call('HSETNX', order, 'mailed_at', time) end
  if may_acknowledge(stream, entry, event_id) then
    handled[stream] = handled[stream] or {}
    table.insert(handled[stream], entry)
  end
end
for stream, entries in pairs(handled) do redis.call('XACK', stream, ARGV[1], unpack(entries)) end
