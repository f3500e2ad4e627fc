-- Replaces the line --@unless-region-is-handed-over in scripts that grant a lease. Rejects new leases just before a planned switch pauses
-- all writes. During the pause, a lease cannot be released, and would block the other region until it expires.
do
  local leaving = redis.call('GET', 'redis:region:last-releases')
  if leaving and leaving == redis.call('GET', 'redis:region') then error({ err = 'HANDOVER to the other region is under way' }) end
end
