#!lua flags=allow-oom
-- Deletes some of the dead letters whose entries the group's last restart delivers again. KEYS: see queue-keys.lua. ARGV: group.
-- Returns 1 if more may follow; otherwise, 0.
-- The field 'replay' has the generation of the restart, the id after which the group reads, the id of the stream's first entry
-- at that time, and the id of the newest dead letter at that time.
-- From entry-ids.lua: fields_of, id_before.
-- From queue-keys.lua: dead_letters, group, size_of, state, stream.
--@include queue-keys
local MAX_LETTERS, MAX_BYTES = 500, 1048576
local generation, replay, cursor = unpack(redis.call('HMGET', state, 'generation', 'replay', 'replay-cursor'))
local replay_generation, after, first, last_letter = string.match(replay or '', '^(%S+) (%S+) (%S+) (%S+)$')
if not cursor or replay_generation ~= generation then return 0 end

local bytes = 0
local function read_first(key, from, to)
  local entry = redis.call('XRANGE', key, from, to, 'COUNT', 1)[1]
  if entry then bytes = bytes + size_of(entry) end
  return entry
end

local function is_replayed(id)
  if not string.match(id, '^%d+-%d+$') or not id_before(after, id) or id_before(id, first) then return false end
  if read_first(stream, id, id) then return true end
  -- A gap means that the entry was erased. If no entry precedes it, it was handled and trimmed since the restart.
  return not read_first(stream, '-', id)
end

local has_more = 1
for _ = 1, MAX_LETTERS do
  local letter = read_first(dead_letters, '(' .. cursor, last_letter)
  if not letter then
    has_more = 0
    break
  end
  cursor = letter[1]
  -- These are the first fields; see dead-letter.lua. Those of the event may have the same names.
  local failure = fields_of({ unpack(letter[2], 1, 4) })
  if failure.dead_group == group and is_replayed(failure.dead_entry_id or '') then redis.call('XDEL', dead_letters, cursor) end
  if bytes >= MAX_BYTES then break end
end
-- A retry writes here too, because WAIT covers only the writes of its own connection.
redis.call('HSET', state, 'replay-cursor', cursor)
return has_more
