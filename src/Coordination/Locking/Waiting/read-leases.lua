-- Reads all leases of a combined call of lease.lua with two commands, instead of two for each lease.

-- Returns the reply; nil if Redis refuses the command. Each call then reads its own lease, and gets its own error.
local function try_on_all(command, keys)
  local reply = redis.pcall(command, unpack(keys))
  if type(reply) == 'table' and reply.err then return nil end
  return reply
end

-- Returns the value of each call's lease, by the position of the call's first key. The value of a free lease is false. It is nil if the
-- call must read the lease itself, because a lease of the group has a queue, or because another call may change this lease.
local function read_leases_without_queue()
  if #KEYS == 3 then return {} end
  local leases, must_be_absent, calls_of = {}, {}, {}
  for i = 1, #KEYS / 3 do
    local lease = KEYS[3 * i - 2]
    leases[i], must_be_absent[i] = lease, KEYS[3 * i - 1]
    calls_of[lease] = (calls_of[lease] or 0) + 1
  end

  local values = try_on_all('MGET', leases)
  if not values then return {} end
  local known = {}
  for i, lease in ipairs(leases) do
    if calls_of[lease] == 1 then known[3 * i - 2] = values[i] end
    -- MGET also returns false for a key that contains another type of data, which a lease must not overwrite.
    if not values[i] then must_be_absent[#must_be_absent + 1] = lease end
  end
  return try_on_all('EXISTS', must_be_absent) == 0 and known or {}
end
