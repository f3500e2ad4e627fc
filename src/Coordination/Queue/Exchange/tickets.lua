-- Moves tickets between the sets of queue-keys.lua. Most writes are collected until flush(), because one command with
-- many arguments is several times faster than many commands.
-- From queue-functions.lua: call_for_all, name_of_lane, parse_ticket, pop, push, rank_in, rank_of, ticket_of.
-- From queue-keys.lua: blocked, lanes, ready, sizes, turns.
local function new_tickets(call)
  local tickets = {}
  local new_ready, new_blocked, new_turns, size_changes, ended_lanes = {}, {}, {}, {}, {}
  local has_new_turns = false
  -- The two kinds of ready tickets. They are sorted first by kind.
  local NEW, RETRY = 'n', 'r'

  local function prefix_of(tenant, kind)
    return tenant .. '\0' .. kind
  end

  local function count_ready(tenant, kind)
    local prefix = prefix_of(tenant, kind)
    return redis.call('ZLEXCOUNT', ready, '[' .. prefix, '(' .. prefix .. '\255')
  end

  function tickets.count_new(tenant) return count_ready(tenant, NEW) end
  function tickets.has_retries(tenant) return count_ready(tenant, RETRY) > 0 end
  function tickets.is_retry(ticket) return string.sub(rank_in(ticket), 1, 1) == RETRY end

  function tickets.make_ready(tenant, id, lane, rank)
    push(new_ready, '0', ticket_of(tenant, rank or NEW .. rank_of(id), id, lane))
    new_turns[tenant] = true
    call.may_have_tickets = true
  end

  -- A retry queues behind earlier retries, so it cannot starve them.
  function tickets.make_retry_ready(tenant, id, lane)
    tickets.make_ready(tenant, id, lane, RETRY .. string.format('%.0f', call.now) .. rank_of(id))
  end

  -- Makes the tenant's next run begin with a new event. Returns true if it would have begun with a retry.
  function tickets.clear_retry_turn(tenant)
    return redis.call('HDEL', lanes, prefix_of(tenant, RETRY)) == 1
  end

  -- Takes tickets from both prefixes in turn. If one kind has too few tickets, the other fills the remaining places.
  local function pop_alternately(first_prefix, second_prefix, count)
    local first = pop(ready, first_prefix, math.ceil(count / 2))
    local second = pop(ready, second_prefix, count - #first)
    local popped = {}
    for i = 1, math.max(#first, #second) do
      push(popped, first[i])
      push(popped, second[i])
    end
    for _, ticket in ipairs(pop(ready, first_prefix, count - #popped)) do push(popped, ticket) end
    return popped
  end

  -- Removes and returns the tickets for a tenant's next run. Retries and new events alternate within the run. A slow
  -- handler starts only the first event of a run, so the runs also begin with each kind in turn.
  function tickets.pop_run(tenant, count)
    local new, retries = prefix_of(tenant, NEW), prefix_of(tenant, RETRY)
    if not tickets.has_retries(tenant) then return pop(ready, new, count) end

    local first, second = new, retries
    if tickets.clear_retry_turn(tenant) or tickets.count_new(tenant) == 0 then first, second = retries, new end
    -- A retry between new events would split their batch.
    local popped = call.settings.hasBatches and pop(ready, first, count) or pop_alternately(first, second, count)
    if first == new and tickets.has_retries(tenant) then redis.call('HSET', lanes, retries, 1) end
    return popped
  end

  -- The rank of a blocked retry ends with its kind, so that the lane keeps its order.
  function tickets.block(tenant, id, lane, is_retry)
    local rank = lane .. ' ' .. rank_of(id) .. (is_retry and RETRY or '')
    push(new_blocked, '0', ticket_of(tenant, rank, id, lane))
    call.may_have_tickets = true
  end

  local function unblock(ticket)
    if string.sub(rank_in(ticket), -1) == RETRY then
      tickets.make_retry_ready(parse_ticket(ticket))
    else
      tickets.make_ready(parse_ticket(ticket))
    end
  end

  function tickets.change_size(tenant, change)
    if tenant ~= '' then size_changes[tenant] = (size_changes[tenant] or 0) + change end
  end

  -- Lets the next event of a lane start.
  function tickets.advance_lane(tenant, lane)
    if lane ~= '' then push(ended_lanes, name_of_lane(tenant, lane)) end
  end

  local function flush_lanes()
    if not ended_lanes[1] then return end
    local idle = {}
    for i, may_have_more in ipairs(redis.call('HMGET', lanes, unpack(ended_lanes))) do
      local following = may_have_more == '1' and pop(blocked, ended_lanes[i], 1)[1]
      if following then unblock(following) else push(idle, ended_lanes[i]) end
    end
    call_for_all('HDEL', lanes, idle)
  end

  local function flush_sizes()
    local tenants, changed, idle = {}, {}, {}
    for tenant in pairs(size_changes) do push(tenants, tenant) end
    if not tenants[1] then return end
    for i, before in ipairs(redis.call('ZMSCORE', sizes, unpack(tenants))) do
      local size = (before or 0) + size_changes[tenants[i]]
      if size > 0 then push(changed, string.format('%d', size), tenants[i]) else push(idle, tenants[i]) end
    end
    call_for_all('ZADD', sizes, changed)
    call_for_all('ZREM', sizes, idle)
    call_for_all('ZREM', turns, idle)
  end

  local function flush_turns()
    if not next(new_turns) then return end
    local members, time = {}, string.format('%.3f', call.now - 0.001)
    for tenant in pairs(new_turns) do push(members, time, tenant) end
    redis.call('ZADD', turns, 'NX', unpack(members))
    has_new_turns = true
  end

  function tickets.flush()
    if not (new_ready[1] or new_blocked[1] or ended_lanes[1] or next(size_changes)) then return end
    call_for_all('ZADD', blocked, new_blocked)
    flush_lanes()
    call_for_all('ZADD', ready, new_ready)
    flush_sizes()
    flush_turns()
    new_ready, new_blocked, new_turns, size_changes, ended_lanes = {}, {}, {}, {}, {}
  end

  -- Makes the turn of a waiting tenant due at once.
  function tickets.wake_tenant(tenant)
    if redis.call('ZADD', turns, 'XX', 'LT', 'CH', call.now, tenant) == 1 then has_new_turns = true end
  end

  function tickets.has_new_turns() return has_new_turns end

  return tickets
end
