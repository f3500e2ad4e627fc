-- The part of exchange.lua that sorts new events into the queue, and gives runs to free workers.

-- A waiting tenant is checked this often, in ms, because its wait can end in another stream.
local MAX_SLEEP, SHARED_SLEEP = 5000, 50
-- The ms for which one stream may keep a tenant's turns while another stream waits for them.
local TIME_SLICE = 200
local LARGE_ENTRY, WEEK, READ_STEP = 20000, 604800000, 8
-- The lane of all entries that lack an ordering key, but may need one.
local SHARED_LANE = '*'

local free_workers, events_left, bytes_left, steps_left = request.workers, MAX_EVENTS, MAX_BYTES, MAX_STEPS
local max_read = math.max(1, math.floor(MAX_BYTES / (redis.call('ZSCORE', largest, 'bytes') or 1)))
local run_length = math.min(request.runLength, max_read)
local may_have_unread = true

local function has_budget()
  return events_left > 0 and bytes_left > 0 and steps_left > 0
end

-- Redis cannot limit the bytes of a read, so a large entry makes all consumers read fewer entries for a week.
local function record_size(fields)
  local size = 0
  for i = 2, #fields, 2 do size = size + #fields[i] end
  bytes_left = bytes_left - size
  if size <= LARGE_ENTRY or size * max_read <= MAX_BYTES then return end
  max_read = math.max(1, math.floor(MAX_BYTES / size))
  run_length = math.min(run_length, max_read)
  redis.call('ZADD', largest, 'GT', size, 'bytes')
  redis.call('PEXPIRE', largest, WEEK)
end

local function has_unread()
  return redis.call('XRANGE', stream, '(' .. info['last-delivered-id'], '+', 'COUNT', 1)[1] ~= nil
end

-- Reads a few entries at a time, because their sizes are not known yet.
local function read_new(reader, count)
  local entries = {}
  may_have_unread = has_unread()
  while may_have_unread and #entries < math.min(count, max_read) do
    local step = math.min(READ_STEP, count - #entries, max_read - #entries)
    local streams = redis.call('XREADGROUP', 'GROUP', group, reader, 'COUNT', step, 'STREAMS', stream, '>')
    local read = streams and streams[1][2] or {}
    may_have_unread = #read == step
    for _, entry in ipairs(read) do
      record_size(entry[2])
      entries[#entries + 1] = entry
    end
  end
  if entries[1] then info['last-delivered-id'] = entries[#entries][1] end
  return entries
end

-- Other programs can write any bytes, including those that separate the parts of a ticket.
local function without(pattern, text)
  return string.find(text, pattern) and (string.gsub(text, pattern, '?')) or text
end

-- Returns the tenant and the lane of an entry, or nil if the group skips it.
local function classify(entry)
  local fields = entry[2]
  local event_type, tenant, lane, only_for
  for i = #fields - 1, 1, -2 do
    local name, value = fields[i], fields[i + 1]
    if name == 'event_type' then event_type = value
    elseif name == 'fairness_key' then tenant = without('[%z\255]', value)
    elseif name == 'ordering_hash' then lane = without('[%z \255]', value)
    elseif name == 'only_for_group' then only_for = value end
  end

  local treatment = event_type and (settings.types[event_type] or settings.otherTypes) or settings.withoutType
  if treatment == 'skipped' or (only_for and only_for ~= group) then return nil end
  -- Keep events of an unknown type in order. The type may require it, and the order cannot be restored later.
  return tenant or '', lane or (treatment == 'unordered' and '' or SHARED_LANE)
end

-- Puts new entries into their lanes. If a run is given, it gets the entries that have no tenant and need not wait.
-- Returns these entries, and the ids of those that got a ticket.
local function sort(entries, run)
  local tenant_of, lane_of, names, skipped = {}, {}, {}, {}
  for i, entry in ipairs(entries) do
    local tenant, lane = classify(entry)
    tenant_of[i], lane_of[i] = tenant or false, lane or false
    if not tenant then push(skipped, entry[1]) elseif lane ~= '' then names[#names + 1] = name_of_lane(tenant, lane) end
  end
  acknowledge(skipped)
  reply.skipped = reply.skipped + #skipped

  local stored = names[1] and redis.call('HMGET', lanes, unpack(names))
  local is_used, changes, starting, waiting, ordered = {}, {}, {}, {}, 0
  for i, entry in ipairs(entries) do
    local id, tenant, lane, is_behind = entry[1], tenant_of[i], lane_of[i], false
    if tenant and lane ~= '' then
      ordered = ordered + 1
      local name = names[ordered]
      is_behind = is_used[name] or stored[ordered]
      is_used[name] = true
      push(changes, name, is_behind and '1' or '0')
    end
    if run and tenant == '' and not is_behind then
      local place = #starting + 1
      starting[place], run.ids[place], run.lanes[place] = entry, id, lane
    elseif tenant then
      waiting[#waiting + 1] = id
      change_size(tenant, 1)
      if is_behind then block(tenant, id, lane) else make_ready(tenant, id, lane) end
    end
  end
  call_for_all('HSET', lanes, changes)
  flush()
  return starting, waiting
end

local function sort_ahead(count)
  while count > 0 and may_have_unread and bytes_left > 0 do
    local entries = read_new(BACKLOG, math.min(count, 100))
    sort(entries)
    count = count - #entries
  end
  -- Sorting must not use up the budget for handing out.
  bytes_left = MAX_BYTES
end

local function new_run(tenant)
  local id = consumer .. ' ' .. request.sequence .. '.' .. free_workers
  return { id = id, tenant = tenant, ids = {}, lanes = {} }
end

local function add_tickets(run, tickets)
  local count = #run.ids
  for i, ticket in ipairs(tickets) do
    run.ids[count + i], run.lanes[count + i] = select(2, parse_ticket(ticket))
  end
end

-- Fills a short run with the following events of its lanes.
local function extend(run)
  if #run.ids >= run_length or redis.call('EXISTS', blocked) == 0 then return end
  for i = 1, #run.ids do
    local room = run_length - #run.ids
    if room > 0 and run.lanes[i] ~= '' then
      add_tickets(run, pop(blocked, name_of_lane(run.tenant, run.lanes[i]), room))
    end
  end
end

-- Adds the run's remaining entries to those that the consumer has just read. A deleted entry has no fields.
local function load_entries(run, entries)
  local ids = { unpack(run.ids, #entries + 1) }
  if not ids[1] then return end
  local records = redis.call('HMGET', attempts, unpack(ids))
  local new, repeated, found = {}, {}, {}
  for i, id in ipairs(ids) do push(records[i] and repeated or new, id) end
  -- Sorting an entry does not count as a delivery.
  for _, entry in ipairs(assign(consumer, new, 'RETRYCOUNT', 1)) do found[entry[1]] = entry end
  for _, entry in ipairs(assign(consumer, repeated)) do found[entry[1]] = entry end
  for i, id in ipairs(ids) do
    local entry = found[id] or { id, {} }
    if records[i] then entry[3] = records[i] end
    entries[#entries + 1] = entry
  end
end

-- Takes unordered events out of the shared lane. An instance puts them in that lane when it does not know their type.
local function leave_shared_lane(run, entries)
  local had_lane, keeps_lane = false, false
  for i, lane in ipairs(run.lanes) do
    if lane == SHARED_LANE then
      had_lane = true
      local _, needed_lane = classify(entries[i])
      if needed_lane == '' then run.lanes[i] = '' else keeps_lane = true end
    end
  end
  if keeps_lane or not had_lane then return end
  advance_lane(run.tenant, SHARED_LANE)
  flush()
end

local function restore_stream_order(run, entries)
  local lane = {}
  for i, entry in ipairs(entries) do lane[entry] = run.lanes[i] end
  table.sort(entries, function(one, other) return id_before(one[1], other[1]) end)
  for i, entry in ipairs(entries) do run.ids[i], run.lanes[i] = entry[1], lane[entry] end
end

local function start(run, entries)
  local first_count = #run.ids
  extend(run)
  load_entries(run, entries)
  leave_shared_lane(run, entries)
  if settings.hasBatches and #entries > first_count then restore_stream_order(run, entries) end
  save_run(run)
  -- One packed value costs both sides much less than a nested reply.
  local packed = cmsgpack.pack(run.lanes, entries)
  push(reply.runs, run.id, packed)
  free_workers = free_workers - 1
  events_left = events_left - #entries
  bytes_left = bytes_left - #packed
end

-- Serves a tenant from the group's streams in turn. Otherwise, one stream could use up the tenant's whole limit.
-- Takes and returns the end of the tenant's wait in this stream, or nil if it may start.
local function share_turn(tenant, wait_end, was_served)
  local since, expiry, claimant = string.match(redis.call('HGET', claims, tenant) or '', '^(%d+) (%d+) (.*)$')
  if claimant and claimant ~= stream and tonumber(expiry) > now then
    return wait_end or (now - since > TIME_SLICE and now + SHARED_SLEEP) or nil
  end
  if wait_end and not was_served then
    since = claimant == stream and since or now
    redis.call('HSET', claims, tenant, string.format('%.0f %.0f ', since, wait_end + TIME_SLICE) .. stream)
    redis.call('PEXPIRE', claims, 2 * MAX_SLEEP)
  elseif claimant and free_workers > 0 then
    redis.call('HDEL', claims, tenant)
  end
  return wait_end
end

-- Returns the time at which to check a tenant again, or nil if it may start a run.
local function end_of_wait(tenant, hold, was_served)
  if tenant == '' then return nil end
  local wait_end
  if hold > now then
    wait_end = math.min(hold, now + MAX_SLEEP)
  elseif settings.tenantConcurrency and count_of(slots, tenant) >= settings.tenantConcurrency then
    wait_end = now + (settings.sharesTenants and SHARED_SLEEP or MAX_SLEEP)
  end
  if settings.sharesTenants then return share_turn(tenant, wait_end, was_served) end
  return wait_end
end

local function serve(tenant, hold)
  local run = new_run(tenant)
  add_tickets(run, pop(ready, tenant .. '\0', run_length))
  -- The tenant's next turn follows those of all others.
  now = now + 0.001
  if count_of(ready, tenant) > 0 then redis.call('ZADD', turns, now, tenant) else redis.call('ZREM', turns, tenant) end
  if not run.ids[1] then return end

  start(run, {})
  if tenant == '' then return end
  redis.call('ZADD', slots, 0, tenant .. '\0' .. run.id)
  local interval = settings.tenantInterval
  if interval then
    -- A tenant may start 100 ms worth of runs in a burst. Otherwise, timer resolution would limit high rates.
    redis.call('ZADD', holds, math.max(hold, now - math.max(0, 100 - interval)) + interval, tenant)
  end
end

-- Returns true if a tenant is left that may start a run.
local function take_turns()
  local was_served = {}
  while true do
    local tenant = redis.call('ZRANGE', turns, '-inf', now, 'BYSCORE', 'LIMIT', 0, 1)[1]
    if not tenant then return false end
    if not has_budget() then return true end
    steps_left = steps_left - 1

    local hold = tenant ~= '' and tonumber(redis.call('ZSCORE', holds, tenant)) or 0
    local wait_end = end_of_wait(tenant, hold, was_served[tenant])
    if wait_end then
      redis.call('ZADD', turns, wait_end, tenant)
    elseif free_workers == 0 then
      return true
    else
      serve(tenant, hold)
      was_served[tenant] = true
    end
  end
end

-- Reads only as many new entries as the free workers need. Most of them then never get a ticket.
local function start_new_entries()
  while free_workers > 0 and may_have_unread and has_budget() do
    local run, skipped_before = new_run(''), reply.skipped
    local entries, waiting = sort(read_new(consumer, run_length), run)
    assign(BACKLOG, waiting, 'JUSTID')
    steps_left = steps_left - 1
    events_left = events_left - #waiting - (reply.skipped - skipped_before)
    if entries[1] then start(run, entries) end
    if waiting[1] and take_turns() then return true end
  end
  return may_have_unread and has_unread()
end

-- Returns true if more runs could start.
local function hand_out()
  if settings.sortsAhead then
    sort_ahead(MAX_EVENTS / 2)
    return take_turns()
  end
  -- Each retry lets a new event into the queue. Otherwise, retries could occupy all workers for ever.
  sort_ahead(reply.retries)
  return take_turns() or start_new_entries()
end
