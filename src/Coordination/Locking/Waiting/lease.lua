-- Implements exclusive leases. A lease is a Redis string, OWNER:TOKEN, that expires. It therefore also excludes clients that use SET NX PX.
-- KEYS, for each call: lease, queue, last fencing token.
-- ARGV, for each call: operation, holder (OWNER, or OWNER:TOKEN once it has a fencing token), hand-off timeout in ms, TTL in ms.
--
-- acquire   Takes a free lease, or confirms a hand-off to this owner. Otherwise, adds the owner to the queue, unless the hand-off timeout
--           is negative. Returns one of these:
--           * the fencing token as a number, if the lease was free and had no queue
--           * {1, fencing token, 1 if the lease was handed off, 0}
--           * {0, ms until the lease expires, position in the queue or -1, value of the lease}
-- renew     Resets the TTL. Returns 1, or 0 if the lease is lost.
-- release   Releases the lease or leaves the queue. Returns the ms until its hand-off times out, or 0 if it made none.
-- reassign  Hands the lease to the next waiter if the previous hand-off was not confirmed in time. Returns the ms until the current
--           hand-off times out, or 0 if there is none.
--
-- The queue is a sorted set of owners, in order of arrival. A hand-off only reserves the lease: the value is then OWNER, and the owner has
-- a star in the queue. The owner becomes the holder, and gets its fencing token, when it calls acquire again.
--
-- From each-call.lua: each_call.
-- From keep-token.lua: extend_token, shorten_token.
-- From mint-token.lua: mint.
-- From read-leases.lua: read_leases_without_queue.
-- From wake-waiter.lua: provider_of, queue_margin, shorten_waits, wake.
--@include server-ms
--@include mint-token
--@include keep-token
--@include read-leases
--@include wake-waiter

-- The release of a lease with at most this TTL in ms leaves the expiry of the last token as it is, which saves three commands.
local SHORT_TTL = 30000

local time
local function next_token(fence, in_use)
  time = time or redis.call('TIME')
  return mint(fence, time, in_use)
end

local function owner_of(value) return value and string.match(value, '^[^:]*') end

local function first_of(queue) return redis.call('ZRANGE', queue, 0, 0)[1] end

local function is_handed(entry) return entry and string.sub(entry, 1, 1) == '*' end

-- If the first waiter did not confirm its hand-off, removes all waiters of its instance and returns true. That instance is probably dead,
-- frozen or disconnected, and this way it delays the others by only one timeout. If it is alive, its waiters join the queue again.
local function drop_unconfirmed(queue, head, value)
  if not is_handed(head) or string.sub(head, 2) == owner_of(value) then return false end
  local late = string.sub(head, 2)
  redis.call('ZREM', queue, head)
  wake(late)
  for _, entry in ipairs(redis.call('ZRANGE', queue, 0, -1)) do
    if provider_of(entry) == provider_of(late) then
      redis.call('ZREM', queue, entry)
      wake(entry)
    end
  end
  return true
end

-- Reserves a free lease for the first waiter. Returns the ms until this hand-off times out, or 0 if the queue is empty.
local function hand_to_first(lease, queue, timeout)
  local first, arrival = unpack(redis.call('ZRANGE', queue, 0, 0, 'WITHSCORES'))
  if not first then return 0 end
  if drop_unconfirmed(queue, first) then return hand_to_first(lease, queue, timeout) end
  -- Add the new entry before removing the old one, because Redis deletes an empty queue together with its TTL.
  redis.call('ZADD', queue, arrival, '*' .. first)
  redis.call('ZREM', queue, first)
  redis.call('SET', lease, first, 'PX', timeout)
  if wake(first) then return timeout end

  -- Nobody received the message for the first waiter. Wake another instance, which then waits until this hand-off has timed out.
  local asked = { [provider_of(first)] = true }
  for _, entry in ipairs(redis.call('ZRANGE', queue, 1, -1)) do
    if not asked[provider_of(entry)] and wake(entry) then break end
    asked[provider_of(entry)] = true
  end
  return timeout
end

-- The last parameter of each operation is the value of the lease, if the script has read it already and the lease has no queue.
local operations = {}

-- The leases that one command deletes at the end of the script.
local released = {}

function operations.acquire(lease, queue, fence, owner, timeout, ttl, value)
--@unless-region-is-handed-over
  local head
  if value == nil then value, head = redis.call('GET', lease), first_of(queue) end
--@free-lease-of-other-region
  if not value and not head then
    local token = next_token(fence, tonumber(ttl))
    redis.call('SET', lease, owner .. ':' .. token, 'PX', ttl)
    return tonumber(token)
  end

  -- Even a late confirmation is valid if the lease is still free.
  local was_handed = head == '*' .. owner and (not value or value == owner)
  if not was_handed and drop_unconfirmed(queue, head, value) then head = first_of(queue) end

  local is_next = not value and (not head or head == owner)
  if was_handed or is_next or owner_of(value) == owner then
    -- Leave the queue first. When memory is full, Redis rejects SET unless the script has already written something.
    redis.call('ZREM', queue, owner, '*' .. owner)
    if head and shorten_waits(queue, ttl) then
      for _, waiter in ipairs(redis.call('ZRANGE', queue, 0, -1)) do wake(waiter) end
    end
    local in_use = math.max(ttl, redis.call('PTTL', queue))
    -- If the value has a token, the lease was granted earlier, but the reply was lost.
    local token = value and string.match(value, ':(%d+)$')
    if token then extend_token(fence, in_use) else token = next_token(fence, in_use) end
    redis.call('SET', lease, owner .. ':' .. token, 'PX', ttl)
    return { 1, token, was_handed and 1 or 0, 0 }
  end

  local may_queue = timeout > 0
  timeout = math.abs(timeout)
  -- The lease expired, or a client that does not use the queue released it.
  if not value then hand_to_first(lease, queue, timeout) end

  -- This is -1 if another client has set the key without an expiry.
  local left = redis.call('PTTL', lease)
  -- Keep the queue until this waiter's next attempt.
  local keep = math.max((left < 0 and 3600000 or left) + queue_margin, redis.call('PTTL', queue))
  local joins = may_queue and not redis.call('ZSCORE', queue, owner)
  -- Tokens always increase, so they also serve as the order of arrival.
  if joins then redis.call('ZADD', queue, next_token(fence, keep), owner) end
  -- Always write, so that a primary that has become a replica rejects the call.
  local has_queue = redis.call('PEXPIRE', queue, string.format('%d', keep)) == 1
  if has_queue and not joins then extend_token(fence, keep) end
  return { 0, left, redis.call('ZRANK', queue, owner) or -1, value or head }
end

function operations.renew(lease, _, fence, holder, _, ttl)
  -- Unlike GET, MGET does not fail if the key contains another type of data.
  if redis.call('MGET', lease)[1] ~= holder then return 0 end
  redis.call('PEXPIRE', lease, ttl)
  -- The last token must outlive the lease, even if the lease is held for days.
  extend_token(fence, ttl)
  return 1
end

function operations.release(lease, queue, fence, holder, timeout, ttl, value)
  local is_short = tonumber(ttl) <= SHORT_TTL
  if value == holder and is_short then
    released[#released + 1] = lease
    return 0
  end

  local owner = owner_of(holder)
  local is_holder = owner_of(redis.call('MGET', lease)[1]) == owner
  if is_holder then redis.call('DEL', lease) end
  if is_holder and not first_of(queue) then
    if not is_short then shorten_token(fence, 0) end
    return 0
  end

  redis.call('ZREM', queue, owner, '*' .. owner)
  local handoff = is_holder and hand_to_first(lease, queue, timeout) or 0
  if handoff == 0 and redis.call('EXISTS', queue) == 0 then shorten_token(fence, redis.call('PTTL', lease)) end
  return handoff
end

function operations.reassign(lease, queue, _, _, timeout)
  local value, head = redis.call('GET', lease), first_of(queue)
  if not value then return hand_to_first(lease, queue, timeout) end
  if not is_handed(head) then return 0 end
  -- Add 1, because 0 would mean that there is no hand-off.
  if not drop_unconfirmed(queue, head, value) then return redis.call('PTTL', lease) + 1 end
  -- The hand-off timed out, and a client that does not use the queue took the lease. Wake the next waiter, so that it reads the new TTL.
  head = first_of(queue)
  if head then wake(head) end
  return 0
end

--@include each-call
local values = read_leases_without_queue()
local replies = each_call(3, function(k, a)
  local operation = operations[ARGV[a + 1]]
  return operation(KEYS[k + 1], KEYS[k + 2], KEYS[k + 3], ARGV[a + 2], tonumber(ARGV[a + 3]), ARGV[a + 4], values[k + 1])
end)
if released[1] then redis.call('DEL', unpack(released)) end
return replies
