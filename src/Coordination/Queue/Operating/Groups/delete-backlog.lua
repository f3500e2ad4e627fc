#!lua flags=allow-oom
-- Acknowledges some of a tenant's waiting events. KEYS: see queue-keys.lua. ARGV: group, tenant, the cursor or '', and the
-- highest entry id to delete, or '' for any. Returns {the next cursor or '', the number of events}.
-- From entry-ids.lua: id_before.
-- From notes.lua: new_notes.
-- From queue-functions.lua: parse_ticket.
-- From queue-keys.lua: blocked, delayed, group, now, ready, stream, unreadable.
-- From tickets.lua: new_tickets.
--@include queue-keys
--@include queue-functions
--@include notes
--@include tickets
local notes = new_notes({})
local tickets = new_tickets({ now = now })
local PAGE = 500
local tenant, last_id, count = ARGV[2], ARGV[4], 0

-- Scans the sets in the order in which events move through them, so that no event is missed.
local sets = { blocked, unreadable, delayed, ready }
local number, cursor = string.match(ARGV[3] == '' and '1 0' or ARGV[3], '^(%d) (.+)$')
local set = sets[tonumber(number)]

local function delete_if_selected(member)
  local owner, id, lane = parse_ticket(set == unreadable and string.match(member, '%z(.*)$') or member)
  if owner ~= tenant or (last_id ~= '' and id_before(last_id, id)) then return end
  -- ZSCAN can return a member twice.
  if redis.call('ZREM', set, member) == 0 then return end
  notes.delete({ id })
  count = count + redis.call('XACK', stream, group, id)
  tickets.change_size(tenant, -1)
  if set ~= blocked then tickets.advance_lane(tenant, lane) end
end

if set == blocked or set == ready then
  local after = cursor == '0' and tenant .. '\0' or cursor
  local page = redis.call('ZRANGE', set, '(' .. after, '(' .. tenant .. '\1', 'BYLEX', 'LIMIT', 0, PAGE)
  for _, member in ipairs(page) do delete_if_selected(member) end
  cursor = page[PAGE] or '0'
else
  local members
  cursor, members = unpack(redis.call('ZSCAN', set, cursor, 'COUNT', PAGE))
  for i = 1, #members, 2 do delete_if_selected(members[i]) end
end
tickets.clear_retry_turn(tenant)
tickets.flush()

if cursor == '0' then number = number + 1 end
return { sets[tonumber(number)] and number .. ' ' .. cursor or '', count }
