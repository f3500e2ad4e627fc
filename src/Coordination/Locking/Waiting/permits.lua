-- Implements leases that several clients can hold at the same time: shared leases, semaphores and concurrency limits.
-- KEYS: holders, permits, queue, last fencing token.
-- ARGV: operation, owner, hand-off timeout in ms, TTL in ms, what the owner wants, limit.
--
-- acquire   Works as in lease.lua. Returns one of these:
--           * {1, fencing token, 1 if the lease was handed off, permit number or, for a limit, the number of free permits}
--           * {0, ms until the first holder expires, position in the queue or -1, ''}
-- renew     Resets the TTL. Returns 1, or 0 if the lease is lost.
-- release   Releases the lease or leaves the queue. Returns the ms until its hand-offs time out, or 0 if it made none.
-- reassign  Ends hand-offs that were not confirmed in time. Returns the ms until the next pending hand-off times out, or 0 if there is
--           none. It only replaces holders, and never adds to their number.
--
-- holders is a sorted set of owners, ordered by the server time in ms at which they expire.
-- permits is a hash that maps each owner to what it holds: 'x' for an exclusive lease, 's' for a shared lease, 'n' and a number for a
-- semaphore permit, or a plain number of permits from a concurrency limit. A leading star means that the owner has not confirmed its
-- hand-off yet. The field '=' contains the fencing token of all shared holders, or the total number of permits taken from a limit.
-- queue is a list of entries in the form WANTED:OWNER.
--
-- From keep-token.lua: extend_token, shorten_token.
-- From mint-token.lua: mint.
-- From server-ms.lua: server_ms.
-- From wake-waiter.lua: provider_of, queue_margin, shorten_waits, wake.
local holders, permits, queue, fence = unpack(KEYS)
local operation, owner, timeout, ttl, wanted, limit = ARGV[1], ARGV[2], tonumber(ARGV[3]), tonumber(ARGV[4]), ARGV[5], tonumber(ARGV[6])
-- For a concurrency limit, `wanted` is a number of permits.
local is_limit = tonumber(wanted) ~= nil

if operation == 'acquire' and not is_limit then
--@unless-region-is-handed-over
end
--@include wake-waiter
--@include mint-token
--@include server-ms
--@include keep-token
local now = server_ms()

local function is_handed(what) return string.sub(what, 1, 1) == '*' end

local function owner_of(entry) return string.sub(entry, string.find(entry, ':', 1, true) + 1) end

local function sum() return tonumber(redis.call('HGET', permits, '=') or 0) end

local function keep(key, ms)
  if redis.call('PTTL', key) < ms then redis.call('PEXPIRE', key, ms) end
end

-- Returns the ms until all holders and the queue have expired.
local function in_use()
  local last = redis.call('ZRANGE', holders, -1, -1, 'WITHSCORES')
  return math.max(0, (last[2] or now) - now, redis.call('PTTL', queue))
end

-- Grants `what` to an owner for the given time in ms. If the owner already holds it, this extends the time.
local function grant(owner, what, ms)
  redis.call('ZADD', holders, now + ms, owner)
  if redis.call('HSET', permits, owner, what) == 1 and is_limit then
    redis.call('HINCRBY', permits, '=', string.match(what, '%d+'))
  end
  -- Keep the keys for another minute, so that a later call can see which holders have expired.
  keep(holders, ms + 60000)
  keep(permits, ms + 60000)
end

-- Removes a holder. Returns false if the owner held nothing.
local function forget(owner)
  local what = redis.call('HGET', permits, owner)
  local had = redis.call('ZREM', holders, owner) == 1
  redis.call('HDEL', permits, owner)
  if what and is_limit then redis.call('HINCRBY', permits, '=', 0 - string.match(what, '%d+')) end
  if redis.call('EXISTS', holders) == 0 then redis.call('DEL', permits) end
  return had
end

-- Removes expired holders. If one of them never confirmed its hand-off, its instance is probably dead, frozen or disconnected. All waiters
-- from that instance are then removed too, so that it delays the others by only one timeout. If it is alive, its waiters join the queue
-- again. Returns true if a holder has expired.
local function expire()
  local all_expired = redis.call('ZRANGEBYSCORE', holders, '-inf', now)
  for _, expired in ipairs(all_expired) do
    local what = redis.call('HGET', permits, expired)
    if what and is_handed(what) then
      for _, entry in ipairs(redis.call('LRANGE', queue, 0, -1)) do
        if provider_of(owner_of(entry)) == provider_of(expired) then
          redis.call('LREM', queue, 1, entry)
          wake(owner_of(entry))
        end
      end
    end
    forget(expired)
  end
  return #all_expired > 0
end

-- Returns what an owner can get now, in the format of the permits hash, or nil if the owner has to wait.
local function available(wanted)
  -- A caller that wants 0 permits only checks whether one is free. After the limit was lowered, a waiter may want more permits than the
  -- limit allows. It gets them when nobody else holds any. Otherwise, it would block the queue forever.
  if is_limit then return sum() + math.min(limit, math.max(1, tonumber(wanted))) <= limit and wanted or nil end
  local count = redis.call('ZCARD', holders)
  if count == 0 then return wanted == 'n' and 'n1' or wanted end
  if wanted == 'x' then return nil end
  if wanted == 's' then
    -- An exclusive holder is always the only one, so it is enough to check the first holder.
    local first = redis.call('HGET', permits, redis.call('ZRANGE', holders, 0, 0)[1])
    return not string.find(first, 'x', 1, true) and 's' or nil
  end
  if count >= limit then return nil end
  local taken = {}
  for _, what in ipairs(redis.call('HVALS', permits)) do taken[tonumber(string.match(what, '%d+'))] = true end
  for number = 1, limit do
    if not taken[number] then return 'n' .. number end
  end
end

-- Grants leases to the waiters in queue order, and stops at the first one that cannot get what it wants. Otherwise, a stream of readers
-- could keep a writer waiting forever. Returns true if it admitted a waiter.
local function admit()
  local admitted, unreachable = false, {}
  while true do
    local head = redis.call('LINDEX', queue, 0)
    local what = head and available(string.match(head, '^[^:]*'))
    if not what then break end
    local next_owner = owner_of(head)
    redis.call('LPOP', queue)
    grant(next_owner, '*' .. what, timeout)
    admitted = true
    if not wake(next_owner) then unreachable[provider_of(next_owner)] = true end
  end
  if next(unreachable) then
    -- Nobody received the messages for some waiters. Wake another instance, which then checks their hand-offs when they time out.
    for _, entry in ipairs(redis.call('LRANGE', queue, 0, -1)) do
      local provider = provider_of(owner_of(entry))
      if not unreachable[provider] then
        if wake(owner_of(entry)) then break end
        unreachable[provider] = true
      end
    end
  end
  return admitted
end

-- Extends the TTL of the keys. Call this function before ZADD and HSET: when memory is full, Redis rejects them unless the script has
-- already written something.
local function prolong_keys()
  redis.call('PEXPIRE', holders, ttl + 60000, 'GT')
  redis.call('PEXPIRE', permits, ttl + 60000, 'GT')
end

if operation == 'renew' then
  local expires = redis.call('ZSCORE', holders, owner)
  if not expires or tonumber(expires) <= now then return 0 end
  prolong_keys()
  redis.call('ZADD', holders, now + ttl, owner)
  -- The last token must outlive the lease, even if the lease is held for days.
  if not is_limit then extend_token(fence, ttl) end
  return 1
end

if operation == 'release' then
  if not forget(owner) then redis.call('LREM', queue, 1, wanted .. ':' .. owner) end
  expire()
  -- Do this even if the owner was only waiting, because the waiters behind it may now get their leases.
  if admit() then return timeout end
  if not is_limit then shorten_token(fence, in_use()) end
  return 0
end

if operation == 'reassign' then
  -- A former holder runs this, and the limit may have been lowered since. With its old limit, it would keep a busy semaphore full forever.
  limit = math.min(limit, is_limit and sum() or redis.call('ZCARD', holders))
  local has_expired = expire()
  admit()
  -- The first waiter may want more permits than have expired. It tries again with its own limit.
  local head = has_expired and is_limit and redis.call('LINDEX', queue, 0)
  if head then wake(owner_of(head)) end

  local left = 0
  local all = redis.call('HGETALL', permits)
  for i = 1, #all, 2 do
    if is_handed(all[i + 1]) then
      local ms = math.max(1, redis.call('ZSCORE', holders, all[i]) - now)
      if left == 0 or ms < left then left = ms end
    end
  end
  return left
end

-- Returns the fencing token for a new holder. All shared holders have the same token, so that a data store accepts writes from each of
-- them. It is higher than the tokens of earlier exclusive holders, and lower than those of later ones. Concurrency limits have no fencing
-- tokens.
local function token_of(what)
  if is_limit then return 1 end
  if what ~= 's' then return mint(fence, nil, in_use()) end
  local token = redis.call('HGET', permits, '=')
  if token then
    extend_token(fence, ttl)
  else
    token = mint(fence, nil, in_use())
    redis.call('HSET', permits, '=', token)
  end
  return token
end

local function take(what, was_handed)
  grant(owner, what, ttl)
  if shorten_waits(queue, ttl) then
    for _, entry in ipairs(redis.call('LRANGE', queue, 0, -1)) do wake(owner_of(entry)) end
  end
  return { 1, token_of(what), was_handed, is_limit and math.max(0, limit - sum()) or tonumber(string.match(what, '%d+')) or 0 }
end

local may_queue = timeout > 0
timeout = math.abs(timeout)
expire()
local mine = redis.call('HGET', permits, owner)
if mine then
  -- The lease was handed to this owner, or it was granted earlier but the reply was lost.
  prolong_keys()
  return is_handed(mine) and take(string.sub(mine, 2), 1) or take(mine, 0)
end
-- If leases have just expired, they go to the waiters first. This owner may be one of them.
admit()
mine = redis.call('HGET', permits, owner)
if mine then return take(string.sub(mine, 2), 0) end
if redis.call('EXISTS', queue) == 0 then
  local what = available(wanted)
  if what then return take(what, 0) end
end

local position = -1
local first = redis.call('ZRANGE', holders, 0, 0, 'WITHSCORES')
local left = first[2] and math.max(1, first[2] - now) or timeout
if may_queue then
  local entry = wanted .. ':' .. owner
  position = redis.call('LPOS', queue, entry)
  if not position then
    position = redis.call('RPUSH', queue, entry) - 1
  end
  -- Keep the queue until this waiter's next attempt.
  keep(queue, left + queue_margin)
  if not is_limit then extend_token(fence, left + queue_margin) end
end
return { 0, left, position, '' }
