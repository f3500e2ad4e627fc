-- keys: hash. args: event ID. Counts the event unless the hash already contains it. Handled events are recorded only in this hash.
--@include inbox
return inbox(function(keys, args)
  if redis.call('HSETNX', keys[1], args[1], 1) == 0 then return 0, false end
  return 1
end, false)
