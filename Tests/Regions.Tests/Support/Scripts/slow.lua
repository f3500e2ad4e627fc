-- Waits until the expiry time of KEYS[2] has passed, and then writes KEYS[1].
local function now()
  local time = redis.call('TIME')
  return time[1] * 1000 + time[2] / 1000
end
local later = redis.call('PEXPIRETIME', KEYS[2]) + 100
repeat until now() > later
redis.call('SET', KEYS[1], '1')
