-- For scripts whose first keys are a stream and the attempts of a group. Returns a claimed entry as {id, fields, delivery count, record
-- of its attempts or nil}.
local function with_attempts(entry, deliveries)
  return { entry[1], entry[2], deliveries, redis.call('HGET', KEYS[2], entry[1]) }
end
