-- An entry id alone does not identify an event: after a failover, the new primary can assign the id of a lost entry to another event.
-- Returns true if the entry contains this event, false if it contains another event, and nil if it does not exist.
local function is_event(stream, id, event_id)
  local entry = redis.call('XRANGE', stream, id, id)[1]
  if not entry then return nil end
  local fields = entry[2]
  for i = 1, #fields, 2 do
    if fields[i] == 'event_id' then return fields[i + 1] == event_id end
  end
  -- Consumers use this event id for entries that have none.
  return event_id == stream .. ':' .. id
end
