-- Added before scripts that a former owner of a partition must not run. The last key is the fence, and the last argument is the fencing
-- token. Both are removed before the actual script runs.
do
--@include fencing
  if not fencing_accepts(table.remove(KEYS), table.remove(ARGV)) then
    return redis.error_reply('ASPIREREDIS_FENCED another instance has taken over')
  end
end
