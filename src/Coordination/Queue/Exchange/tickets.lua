-- Moves tickets between the sets of queue-keys.lua. Most writes are collected until flush(), because one command with
-- many arguments is several times faster than many commands.
local MAX_ARGUMENTS = 2000
local new_ready, new_blocked, new_turns, size_changes, ended_lanes = {}, {}, {}, {}, {}
local has_new_turns = false

local function push(list, first, second)
  local count = #list
  list[count + 1] = first
  list[count + 2] = second
end

-- Runs a command for a list of any length.
local function call_for_all(command, key, list)
  for from = 1, #list, MAX_ARGUMENTS do
    redis.call(command, key, unpack(list, from, math.min(from + MAX_ARGUMENTS - 1, #list)))
  end
end

local function field_of(entry, name)
  local fields = entry[2]
  for i = 1, #fields, 2 do
    if fields[i] == name then return fields[i + 1] end
  end
end

-- Converts an entry id to a text that sorts in the same order.
local function rank_of(id)
  local dash = string.find(id, '-', 1, true)
  return string.char(64 + dash) .. string.sub(id, 1, dash) .. string.char(64 + #id - dash) .. string.sub(id, dash + 1)
end

local function ticket_of(tenant, rank, id, lane)
  return tenant .. '\0' .. rank .. '\0' .. id .. '\0' .. lane
end

-- Returns the tenant, the id and the lane.
local function parse_ticket(ticket)
  return string.match(ticket, '^(%Z*)%z%Z*%z(%Z*)%z(%Z*)$')
end

-- Removes and returns the first members of a set that start with a prefix.
local function pop(set, prefix, count)
  local members = redis.call('ZRANGE', set, '[' .. prefix, '(' .. prefix .. '\255', 'BYLEX', 'LIMIT', 0, count)
  if members[1] then redis.call('ZREMRANGEBYLEX', set, '[' .. prefix, '[' .. members[#members]) end
  return members
end

local function count_of(set, name)
  return redis.call('ZLEXCOUNT', set, '[' .. name .. '\0', '(' .. name .. '\1')
end

-- Returns the field of a lane in the hash of lanes, which is also the prefix of its blocked tickets.
local function name_of_lane(tenant, lane)
  return tenant .. '\0' .. lane .. ' '
end

local function make_ready(tenant, id, lane, rank)
  push(new_ready, '0', ticket_of(tenant, rank or rank_of(id), id, lane))
  new_turns[tenant] = true
end

-- A retry queues behind earlier retries and all events that were read so far, so it cannot starve them.
local function make_retry_ready(tenant, id, lane)
  make_ready(tenant, id, lane, rank_of(info['last-delivered-id']) .. string.format('%.0f', now))
end

local function block(tenant, id, lane)
  push(new_blocked, '0', ticket_of(tenant, lane .. ' ' .. rank_of(id), id, lane))
end

local function change_size(tenant, change)
  if tenant ~= '' then size_changes[tenant] = (size_changes[tenant] or 0) + change end
end

-- Lets the next event of a lane start.
local function advance_lane(tenant, lane)
  if lane ~= '' then push(ended_lanes, name_of_lane(tenant, lane)) end
end

local function flush_lanes()
  if not ended_lanes[1] then return end
  local idle = {}
  for i, may_have_more in ipairs(redis.call('HMGET', lanes, unpack(ended_lanes))) do
    local following = may_have_more == '1' and pop(blocked, ended_lanes[i], 1)[1]
    if following then make_ready(parse_ticket(following)) else push(idle, ended_lanes[i]) end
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
  local members, time = {}, string.format('%.3f', now - 0.001)
  for tenant in pairs(new_turns) do push(members, time, tenant) end
  redis.call('ZADD', turns, 'NX', unpack(members))
  has_new_turns = true
end

local function flush()
  if not (new_ready[1] or new_blocked[1] or ended_lanes[1] or next(size_changes)) then return end
  call_for_all('ZADD', blocked, new_blocked)
  flush_lanes()
  call_for_all('ZADD', ready, new_ready)
  flush_sizes()
  flush_turns()
  new_ready, new_blocked, new_turns, size_changes, ended_lanes = {}, {}, {}, {}, {}
end

-- Makes entries pending for a consumer, and returns those that still exist.
local function assign(consumer, ids, ...)
  if not ids[1] then return {} end
  local arguments = { unpack(ids) }
  for _, option in ipairs({ 'FORCE', ... }) do push(arguments, option) end
  return redis.call('XCLAIM', stream, group, consumer, 0, unpack(arguments))
end
