-- For scripts whose first keys are a stream and the state of a group, and whose first argument is the group. Defines
-- 'epoch' (how often the group was restarted or deleted), 'name' (see StreamKeys.NameOf), and 'info' (its fields from
-- XINFO GROUPS, or nil if it does not exist).
--@include entry-ids
local epoch = tonumber(redis.call('HGET', KEYS[2], 'epoch')) or 0
local name, info = epoch > 0 and ARGV[1] .. '#' .. epoch or ARGV[1], nil
for _, group in ipairs(redis.call('EXISTS', KEYS[1]) == 1 and redis.call('XINFO', 'GROUPS', KEYS[1]) or {}) do
  if fields_of(group)['name'] == name then info = fields_of(group) end
end
