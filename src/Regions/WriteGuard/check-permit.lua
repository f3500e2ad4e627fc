-- Runs before every script in a region, and rejects the script if the region has no write permit. The permit contains the region's name,
-- because replication also copies the permit to the standby. Redis deletes the key when the permit expires. A planned switch closes the
-- permit by appending that of the successor.
do
  local permit = redis.call('GET', 'redis:region')
  if not permit or string.sub(permit, 1, @LENGTH@) ~= '@REGION@ ' or string.find(permit, ' ', @LENGTH@ + 1, true) then
    permit = permit or redis.call('GET', 'redis:region:last') or ''
    return redis.error_reply('REGION ' .. (string.match(permit, '^%S+ %d+ (%S+ %d+)$') or permit))
  end
  -- The write permit survives a restart or a failover, but recent writes may not. So only the process that the agent
  -- has checked may write. Clients retry after this error.
  local run_id = string.match(redis.call('GET', 'redis:region:last') or '', '^%S+ %d+ %d+ (%x+)')
  if not run_id or not string.find(redis.call('INFO', 'server'), run_id, 1, true) then
    return redis.error_reply("MASTERDOWN The region's agent has not checked the data of this server yet.")
  end
end
