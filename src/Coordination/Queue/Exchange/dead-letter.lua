-- The layout of a dead letter: seven fields that describe the failure, then the fields of the event.
-- RedisDeadLetters.cs reads it too.
-- From pack-fields.lua: pack_fields.
--@include pack-fields
local dead_letter = {}

-- Returns alternating names and values.
function dead_letter.format(group, entry, reason, stack_trace, time)
  return {
    'dead_group', group,
    'dead_entry_id', entry[1],
    'dead_reason', reason.text,
    'dead_deliveries', reason.deliveries or 0,
    'dead_at_ms', string.format('%.0f', time),
    'dead_trace_id', reason.traceId,
    'dead_stack_trace', stack_trace,
    unpack(pack_fields(entry[2])),
  }
end

-- Sets a field of the event. Unlike the fields of the failure, it survives a requeue.
function dead_letter.set_field(fields, name, value)
  local position = 1
  while fields[position] and fields[position] ~= name do position = position + 2 end
  fields[position], fields[position + 1] = name, value
end

-- Returns nil if the fields are not those of a dead letter.
function dead_letter.parse(fields)
  if fields[1] ~= 'dead_group' then return nil end
  local FAILURE_FIELDS = 7
  local event_fields = {}
  for i = 2 * FAILURE_FIELDS + 1, #fields do event_fields[#event_fields + 1] = fields[i] end
  return { group = fields[2], event_fields = event_fields }
end
