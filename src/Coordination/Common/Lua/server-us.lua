-- Returns the server time in µs. Lua numbers are exact up to 9.0e+15, which is enough until the year 2255.
local function server_us()
  local time = redis.call('TIME')
  return time[1] * 1000000 + time[2]
end
