-- Implements exclusive leases. A lease is a Redis string, OWNER:TOKEN, that expires. It therefore also excludes clients that use SET NX PX.
-- KEYS, for each call: lease, queue, last fencing token.
-- ARGV, for each call: operation, holder, hand-off timeout in ms, TTL in ms.
-- The holder is OWNER until it has a fencing token, and OWNER:TOKEN after that. After a hand-off within a process, it has the form
-- 'OWNER:TOKEN PREDECESSOR' until Redis has confirmed the new holder. Until then, Redis may still regard the predecessor as the owner.
--
-- acquire   Takes a free lease, or confirms a hand-off to this owner. Otherwise, adds the owner to the queue, unless the hand-off timeout
--           is negative. Returns one of these:
--           * the fencing token, if the lease was free
--           * {1, fencing token, 1 if the lease was handed off, next waiter or ''}
--           * {0, ms until the lease expires, position in the queue or -1, 1 if this call joined the queue, the waiter's fencing token,
--             value of the lease}
-- renew     Resets the TTL and confirms a hand-off. Returns the next waiter or '', or 0 if the lease is lost.
-- release   Releases the lease or leaves the queue. Returns {next owner, its fencing token}, or an integer if there is no next owner.
-- reassign  Hands the lease to the next waiter if the previous hand-off was not confirmed in time. Returns the ms until the current
--           hand-off times out, or 0 if there is none.
--
-- The queue is a sorted set of owners, ordered by fencing token. Owners get their token when they join the queue, so tokens increase in
-- queue order. A star before the first owner means that the lease was handed to it, but that it has not confirmed the hand-off yet.
local time

local function run(operation, lease, queue, fence, holder, timeout, ttl)
  local value, last, taken, token
  -- Handle the common cases first. They do not need the functions below, and creating functions takes time.
  if operation == 'acquire' then
--@unless-region-is-handed-over
    time = time or redis.call('TIME')
    -- In most cases, this is the same token that mint() would return.
    token = #time[2] == 6 and time[1] .. time[2] or string.format('%s%06d', time[1], time[2])
    taken = redis.pcall('SET', lease, holder .. ':' .. token, 'NX', 'PX', ttl)
    if taken and taken.ok then
      last = redis.call('SET', fence, token, 'GET', 'KEEPTTL')
      -- 16 digits without a mark mean that no owner has joined the queue since the last call. The sixth digit changes every three hours.
      -- When it does, the code below also extends the TTL of the token.
      if last and #last == 16 and last < token and string.byte(last, 6) == string.byte(token, 6) then return tonumber(token) end
    end
  else
    value, last = unpack(redis.call('MGET', lease, fence))
    if operation == 'release' and value == holder then
      -- Delete the lease first. When memory is full, Redis rejects further writes unless the script has already written something.
      redis.call('DEL', lease)
      if last and #last == 16 or redis.call('EXISTS', queue) == 0 then return 1 end
    end
  end

  local predecessor
  if string.find(holder, ' ', 1, true) then holder, predecessor = string.match(holder, '^(%S+) (%S+)$') end
  local owner = string.match(holder, '^[^:]*')
  local function is_held_by(owner) return value and string.sub(value, 1, #owner + 1) == owner .. ':' end

  if operation == 'renew' then
    if value ~= holder and not (predecessor and is_held_by(predecessor)) then return 0 end
    local own_token = string.sub(holder, #owner + 2)
    redis.call('ZREM', queue, owner, '*' .. owner)
    if value == holder then redis.call('PEXPIRE', lease, ttl) else redis.call('SET', lease, holder, 'PX', ttl) end
    -- The last token must outlive the lease, even if the lease is held for days. The mark makes the next owner extend the TTL again.
    if redis.call('PTTL', fence) < 48200000 then
      -- Never lower the last token, because waiters already have higher ones.
      last = string.sub(last or own_token, 1, 16)
      redis.call('SET', fence, (tonumber(last) > tonumber(own_token) and last or own_token) .. 'q', 'PX', '96400000')
    end
    return redis.call('ZRANGE', queue, 0, 0)[1] or ''
  end

--@include mint-token
--@include wake-waiter

  -- Removes a waiter that did not confirm its hand-off, and all other waiters from the same process. That process is probably dead, frozen
  -- or disconnected, and this way it delays the others by only one timeout. If it is alive, its waiters join the queue again.
  local function drop_waiters_like(head)
    local provider = provider_of(string.sub(head, 2))
    redis.call('ZREM', queue, head)
    for _, entry in ipairs(redis.call('ZRANGE', queue, 0, -1)) do
      if provider_of(entry) == provider then redis.call('ZREM', queue, entry) end
    end
  end

  -- Hands the lease to the first waiter until the hand-off times out. Returns the waiter and its token, or nil if the queue is empty. Call
  -- this function only if the lease is free or belongs to the caller.
  local function hand_to_first()
    local head = redis.call('ZRANGE', queue, 0, 0, 'WITHSCORES')
    if head[1] and string.sub(head[1], 1, 1) == '*' then
      if head[1] == '*' .. owner then redis.call('ZREM', queue, head[1]) else drop_waiters_like(head[1]) end
      head = redis.call('ZRANGE', queue, 0, 0, 'WITHSCORES')
    end
    local first, first_token = head[1], head[2]
    if not first then return nil end
    -- Add the new entry before removing the old one, because Redis deletes an empty queue together with its TTL.
    redis.call('ZADD', queue, first_token, '*' .. first)
    redis.call('ZREM', queue, first)
    redis.call('SET', lease, first .. ':' .. first_token, 'PX', timeout)
    if not wake(first, lease, first_token, timeout) then
      -- Nobody received the message for the first waiter. Wake another process, which then waits until this hand-off has timed out.
      local asked = { [provider_of(first)] = true }
      for _, entry in ipairs(redis.call('ZRANGE', queue, 1, -1)) do
        if not asked[provider_of(entry)] then
          asked[provider_of(entry)] = true
          if wake(entry, lease) then break end
        end
      end
    end
    return first, first_token
  end

  if operation == 'release' then
    if not is_held_by(owner) and not (predecessor and is_held_by(predecessor)) then
      redis.call('ZREM', queue, owner, '*' .. owner)
      return 0
    end
    redis.call('DEL', lease)
    redis.call('ZREM', queue, owner)
    local first, first_token = hand_to_first()
    return first and { first, first_token } or 1
  end

  if operation == 'reassign' then
    -- Use GET instead of MGET, because GET fails if the key contains another type of data.
    value = redis.call('GET', lease)
    if not value then return hand_to_first() and tonumber(timeout) or 0 end
    local head = redis.call('ZRANGE', queue, 0, 0)[1]
    if head and string.sub(head, 1, 1) == '*' then
      -- Add 1, because 0 would mean that there is no hand-off.
      if is_held_by(string.sub(head, 2)) then return redis.call('PTTL', lease) + 1 end
      -- The hand-off timed out, and a client that does not use the queue took the lease. Wake the next waiter, so that it reads the new
      -- TTL.
      drop_waiters_like(head)
      head = redis.call('ZRANGE', queue, 0, 0)[1]
      if head then wake(head, lease) end
    end
    return 0
  end

  if taken and taken.ok then
    if redis.call('EXISTS', queue) == 0 then
      token = mint_above(fence, last, token)
      redis.call('SET', lease, owner .. ':' .. token, 'PX', ttl)
      return tonumber(token)
    end
    -- Other owners are waiting, and this one must not overtake them. Undo the changes.
    redis.call('DEL', lease)
    if last then redis.call('SET', fence, last, 'KEEPTTL') else mint_above(fence, nil, token, 'q') end
  end
  local may_queue = tonumber(timeout) > 0
  timeout = math.abs(timeout)
  value = redis.call('GET', lease)
  local head = redis.call('ZRANGE', queue, 0, 0)[1]
--@free-lease-of-other-region
  local was_handed = head == '*' .. owner
  if is_held_by(owner) or (was_handed and not value) then
    -- The lease was handed to this owner, or it was granted earlier but the reply was lost. Even a late confirmation is valid if the lease
    -- is still free.
    token = value and string.sub(value, #owner + 2) or redis.call('ZSCORE', queue, head)
    redis.call('ZREM', queue, owner, '*' .. owner)
    redis.call('SET', lease, owner .. ':' .. token, 'PX', ttl)
    return { 1, token, was_handed and 1 or 0, redis.call('ZRANGE', queue, 0, 0)[1] or '' }
  end

  -- SET failed, for example because memory is full. The confirmation above works even then, because ZREM needs no memory.
  if taken and taken.err then error(taken) end

  if head and string.sub(head, 1, 1) == '*' and not is_held_by(string.sub(head, 2)) then drop_waiters_like(head) end

  local position, queued = -1, 0
  token = '0'
  if may_queue then
    token = redis.call('ZSCORE', queue, owner)
    if not token then
      token = mint(fence, 'q')
      redis.call('ZADD', queue, token, owner)
      queued = 1
    end
    position = redis.call('ZRANK', queue, owner)
  end

  if not value then
    -- The lease expired, or a client that does not use the queue released it. Hand it to the first waiter, which may not be the caller.
    local first, first_token = hand_to_first()
    if not first then
      -- All waiters belonged to dead processes, so the caller gets the lease.
      first, first_token = owner, mint(fence)
    end
    if first == owner then
      redis.call('ZREM', queue, '*' .. owner)
      redis.call('SET', lease, owner .. ':' .. first_token, 'PX', ttl)
      return { 1, first_token, 0, redis.call('ZRANGE', queue, 0, 0)[1] or '' }
    end
  end

  -- This is -1 if another client has set the key without an expiry.
  local left = redis.call('PTTL', lease)
  if position >= 0 then
    -- Keep the queue until this waiter's next attempt, even if its process is paused for up to a minute.
    local keep = (left < 0 and 3600000 or left) + 20 * timeout + 60000
    if redis.call('PTTL', queue) < keep then redis.call('PEXPIRE', queue, keep) end
  end
  return { 0, left, position, queued, token, value or '' }
end

if #KEYS == 3 then return run(ARGV[1], KEYS[1], KEYS[2], KEYS[3], ARGV[2], ARGV[3], ARGV[4]) end
--@include each-call
return each_call(3, function(k, a) return run(ARGV[a + 1], KEYS[k + 1], KEYS[k + 2], KEYS[k + 3], unpack(ARGV, a + 2, a + 4)) end)
