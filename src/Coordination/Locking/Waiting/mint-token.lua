-- A fencing token is the server time in microseconds, or the last token plus one if that is higher. A plain counter could go backwards
-- after a failover to a replica that missed writes, and data stores would then accept writes from former holders. Time-based tokens still
-- increase, unless the new primary's clock is behind by more time than the failover took. Lua numbers are exact up to 9.0e+15, which is
-- enough until the year 2255.

-- Lease names can contain ids, so the keys would pile up if they did not expire. This is a little more than a day, in ms.
local fence_ttl = '96400000'

-- 'time' is the reply to TIME, if the caller already has one.
local function mint(fence, time)
  time = time or redis.call('TIME')
  local token = string.format('%s%06d', time[1], time[2])
  local last = tonumber(redis.call('SET', fence, token, 'PX', fence_ttl, 'GET'))
  if last and last >= tonumber(token) then
    -- Without this format, Lua would write the number as 1.7e+15.
    token = string.format('%.0f', last + 1)
    redis.call('SET', fence, token, 'PX', fence_ttl)
  end
  return token
end
