-- For scripts whose first keys are a stream and the state of a group, and whose first argument is the group. Defines its name in Redis,
-- and its fields of XINFO GROUPS, which are nil if it does not exist.
--@include entry-ids
local name, info = ARGV[1], nil
for _, group in ipairs(redis.call('EXISTS', KEYS[1]) == 1 and redis.call('XINFO', 'GROUPS', KEYS[1]) or {}) do
  if fields_of(group)['name'] == name then info = fields_of(group) end
end
