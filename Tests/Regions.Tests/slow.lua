-- Writes KEYS[1] after the key KEYS[2] should have expired.
local function now()
  local time = redis.call('TIME')
  return time[1] * 1000 + time[2] / 1000
end
local later = redis.call('PEXPIRETIME', KEYS[2]) + 100
repeat until now() > later
redis.call('SET', KEYS[1], '1')
