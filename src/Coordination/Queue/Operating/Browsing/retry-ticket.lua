-- Finds the ticket of an event that waits for a retry.
-- From entry-ids.lua: fields_of.
-- From queue-functions.lua: ticket_of.
-- From queue-keys.lua: delayed, size_of, stream.

-- Returns the ticket, or nil if the event waits for no retry. Also returns the size of the entry.
local function find_retry_ticket(id)
  local entry = redis.call('XRANGE', stream, id, id)[1] or { id, {} }
  local fields = fields_of(entry[2])
  -- intake.lua replaces the same bytes.
  local tenant = string.gsub(fields['fairness_key'] or '', '[%z\255]', '?')
  local own_lane = string.gsub(fields['ordering_hash'] or '', '[%z \255]', '?')
  local history_lane = string.gsub(fields['aspireredis_history'] or '', '[%z \255]', '?')
  for _, lane in ipairs({ own_lane, history_lane, '*' }) do
    local ticket = ticket_of(tenant, '', id, lane)
    if redis.call('ZSCORE', delayed, ticket) then return ticket, size_of(entry) end
  end
  return nil, size_of(entry)
end
