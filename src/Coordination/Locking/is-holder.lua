-- Returns true if a lease belongs to a holder, which has the format that lease.lua describes.
local function is_holder(lease, holder)
  local value, own, predecessor = redis.call('GET', lease), string.match(holder, '^(%S+) ?(%S*)$')
  -- After a hand-off within a process, the server may still regard the predecessor as the holder.
  return value == own or (value and predecessor ~= '' and string.match(value, '^[^:]*') == predecessor)
end
