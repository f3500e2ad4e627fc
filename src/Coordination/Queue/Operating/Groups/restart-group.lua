-- Restarts a group with a higher generation. KEYS: see queue-keys.lua. ARGV: group, the id after which the group reads, its
-- new generation or 0 to change nothing, the channel that wakes consumers.
-- Returns the generation before the call, or -1 if entries are missing.
-- From entry-ids.lua: fields_of, id_before.
-- From queue-keys.lua: clear_queue, dead_letters, erased, group, info, now, state, stream, wake_consumers.
-- From read-count.lua: read_count.
--@include queue-keys
--@include read-count
local generation, after = tonumber(redis.call('HGET', state, 'generation')) or 0, ARGV[2]
local first
if after ~= '$' and redis.call('EXISTS', stream) == 1 then
  local facts = fields_of(redis.call('XINFO', 'STREAM', stream))
  -- Redis does not record the last trimmed id. It is known only to be lower than the id of the first remaining entry.
  first = facts['first-entry'] and facts['first-entry'][1] or facts['last-generated-id']
  local may_be_missing = id_before(after, first) or id_before(after, facts['max-deleted-entry-id'])
  -- Nobody should handle erased entries again, so they do not count as missing.
  local erased_count = redis.call('HGET', erased, 'entries') or 0
  if facts['entries-added'] > facts['length'] + erased_count and may_be_missing then return -1 end
  -- With a position in the future, the group would silently skip new events until then.
  if id_before(facts['last-generated-id'], after) then after = '$' end
end
-- WAIT covers only the writes of its own connection, so a retry must write too. A full Redis refuses only a first write.
if ARGV[3] ~= '0' then redis.call('HSET', state, 'generation', generation) end
if tonumber(ARGV[3]) > generation then
  -- delete-replayed-letters.lua continues with this note. A retry must not replace it, because newer letters are not replayed.
  local newest_letter = first and after ~= '$' and redis.pcall('XREVRANGE', dead_letters, '+', '-', 'COUNT', 1)[1]
  if info then redis.call('XGROUP', 'DESTROY', stream, group) end
  redis.call('XGROUP', 'CREATE', stream, group, after, 'MKSTREAM')
  read_count.start(after)
  clear_queue()
  redis.call('HSET', state, 'generation', ARGV[3], 'seen', now)
  if newest_letter then
    redis.call('HSET', state, 'replay', table.concat({ ARGV[3], after, first, newest_letter[1] }, ' '), 'replay-cursor', '0-0')
  end
  wake_consumers(ARGV[4])
end
return generation
