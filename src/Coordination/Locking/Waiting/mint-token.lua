-- A fencing token is the server time in microseconds, or the last token plus one if that is higher. A plain counter could go backwards
-- after a failover to a replica that missed writes, and data stores would then accept writes from former holders. Time-based tokens still
-- increase, unless the new primary's clock is behind by more time than the failover took. Lua numbers are exact up to 9.0e+15, which is
-- enough until the year 2255.

-- Returns the TTL of a last token that is needed for the given ms. It is needed until the lease and its queue have ended, and the clock
-- has passed the token. Ten further minutes protect against a clock that is set back. Lease names can contain ids, so the keys would fill
-- Redis if they stayed much longer.
local function token_ttl(needed) return string.format('%d', needed + 600000) end

-- 'time' is the reply to TIME, if the caller already has one. 'in_use' is the ms until the lease and its queue end, by default 0.
local function mint(fence, time, in_use)
  time, in_use = time or redis.call('TIME'), in_use or 0
  local token = string.format('%s%06d', time[1], time[2])
  local last = tonumber(redis.call('SET', fence, token, 'PX', token_ttl(in_use), 'GET'))
  if last and last >= tonumber(token) then
    local ahead = math.ceil((last + 1 - token) / 1000)
    -- Without this format, Lua would write the number as 1.7e+15.
    token = string.format('%.0f', last + 1)
    redis.call('SET', fence, token, 'PX', token_ttl(math.max(in_use, ahead)))
  end
  return token
end
