#!lua flags=allow-oom
-- Acknowledges up to 500 waiting entries of a fairness key. KEYS: see key-queues.lua. ARGV: group, key, the cursor or ''.
-- Returns {the next cursor or '', the number of entries, {event type, event id} of each entry that was delivered before}.
--@include key-queues
local key = ARGV[2]
local start = ARGV[3] == '' and '[' .. key .. '\0' or '(' .. ARGV[3]
local members = redis.call('ZRANGE', unfinished, start, '(' .. key .. '\1', 'BYLEX', 'LIMIT', 0, 500)
local count, delivered = 0, {}
for _, member in ipairs(members) do
  local ticket = parse_member(member)
  local pending = pending_of(ticket)
  if pending and pending[2] == BACKLOG then
    local entry = redis.call('HGET', attempts, ticket.id) and redis.call('XRANGE', stream, ticket.id, ticket.id)[1]
    if entry then
      delivered[#delivered + 1] = { field_of(entry, 'event_type') or '', field_of(entry, 'event_id') or stream .. ':' .. ticket.id }
    end
    count = count + redis.call('XACK', stream, group, ticket.id)
    redis.call('ZREM', ready, ticket.text)
    redis.call('ZREM', delayed, ticket.text)
    finish(ticket)
  end
end
update_keys()
return { members[500] or '', count, delivered }
