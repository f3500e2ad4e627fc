-- Checks a fencing token. Returns false if a later holder of the lease has already written, in which case the write must be rejected.
-- Without this check, a holder that was paused could overwrite newer data; see Kleppmann, "How to do distributed locking".
-- The key is the hash that the write changes. It also stores the highest token so far. Call this function in the same script as the write.
-- Otherwise, a later holder could write between the check and the write.
-- For a semaphore, also pass the permit number. Each permit has its own highest token, because several clients hold permits at the same
-- time.
local function fencing_accepts(key, token, permit)
  local field = permit and 'fence:' .. permit or 'fence'
  local seen = tonumber(redis.call('HGET', key, field) or '0')
  if tonumber(token) < seen then return false end
  if tonumber(token) > seen then redis.call('HSET', key, field, token) end
  return true
end
