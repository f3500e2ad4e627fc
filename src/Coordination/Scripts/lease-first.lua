-- Prepended to scripts that need exclusive leases; see lease.lua. The actual script runs only if the caller holds the leases, or if they
-- are free and nobody is waiting for them.
-- KEYS ends with two keys for each lease: the lease and its queue. A caller that holds the leases passes the key of the lease twice
-- instead.
-- ARGV ends with the number of leases. A caller that holds the leases passes the holder of each lease before this number.
-- All of these keys and arguments are removed before the actual script runs.
local lease_queues, lease_holders = {}, nil
for i = table.remove(ARGV), 1, -1 do
  local queue, lease = table.remove(KEYS), table.remove(KEYS)
  local is_allowed
  if queue ~= lease then
    is_allowed = redis.call('EXISTS', lease, queue) == 0
  else
    lease_holders = lease_holders or {}
    lease_holders[i] = table.remove(ARGV)
    -- After a hand-off within a process, the server may still regard the predecessor as the holder.
    local value, own, predecessor = redis.call('GET', lease), string.match(lease_holders[i], '^(%S+) ?(%S*)$')
    is_allowed = value == own or (value and predecessor ~= '' and string.match(value, '^[^:]*') == predecessor)
  end
  -- The client runs the script again after this error. The prefix ensures that it is not confused with an error of the actual script.
  if not is_allowed then return redis.error_reply('ASPIREREDIS_LEASED another client holds the lease or is waiting for it') end
  lease_queues[i] = queue
end
