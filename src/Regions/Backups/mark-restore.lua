-- Closes a region for one restore, or undoes this. A restore that has stalled must not touch the mark of a later one.
-- KEYS: the mark, the hold on jobs and consumers, the write permit.
-- ARGV: 'take' or 'release', the id of this restore, and for 'take' the mark that the caller has seen ('' for none).
-- Returns 1, or 0 if the mark has changed.
local action, id, seen = ARGV[1], ARGV[2], ARGV[3]
if action == 'release' then
  for i = 1, 2 do
    if redis.call('GET', KEYS[i]) == id then redis.call('DEL', KEYS[i]) end
  end
  return 1
end

if (redis.call('GET', KEYS[1]) or '') ~= seen then return 0 end
redis.call('MSET', KEYS[1], id, KEYS[2], id)
redis.call('DEL', KEYS[3])
return 1
