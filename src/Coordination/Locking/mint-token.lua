-- A fencing token is the server time in microseconds, or the last token plus one if that is higher. A plain counter could go backwards
-- after a failover to a replica that missed writes, and data stores would then accept writes from former holders. Time-based tokens still
-- increase, unless the new primary's clock is behind by more time than the failover took. Lua numbers are exact up to 9.0e+15, which is
-- enough until the year 2255.
--
-- While owners are in the queue, the last token ends with a mark, so that scripts do not have to check the queue. The mark stays until an
-- owner acquires the lease without waiting.
local function mint_above(fence, last, token, mark)
  last = last and tonumber(string.sub(last, 1, 16))
  if last and last >= tonumber(token) then
    -- Without this format, Lua would write the number as 1.7e+15.
    token = string.format('%.0f', last + 1)
  end
  -- Lease names can contain ids, so the keys would pile up if they did not expire. Keep the key for at least a day after the last
  -- acquisition, which can be up to 10,000 s after this call.
  redis.call('SET', fence, token .. (mark or ''), 'PX', '96400000')
  return token
end

-- 'time' is the reply to TIME, if the caller already has one.
local function mint(fence, mark, time)
  time = time or redis.call('TIME')
  local token = string.format('%s%06d', time[1], time[2])
  local last = redis.call('SET', fence, token .. (mark or ''), 'PX', '96400000', 'GET')
  if last and (tonumber(string.sub(last, 1, 16)) or 0) >= tonumber(token) then return mint_above(fence, last, token, mark) end
  return token
end
