-- Gives runs to free workers. The tenants take turns.
-- From entry-ids.lua: id_before.
-- From queue-functions.lua: assign, count_of, earliest, name_of_lane, parse_ticket, pop, push, rank_in.
-- From queue-keys.lua: attempts, BACKLOG, blocked, claims, holds, ready, slots, stream, turns.
local function new_dispatcher(call, budget, tickets, settler, intake)
  local dispatcher = {}
  -- A waiting tenant is checked this often, in ms, because its wait can end in another stream.
  local MAX_SLEEP, SHARED_SLEEP = 5000, 50
  -- The ms for which one stream may keep a tenant's turns while another stream waits for them.
  local TIME_SLICE = 200
  -- Short runs share a read of about this many entries.
  local ENTRIES_PER_READ = 16

  local settings, request, consumer = call.settings, call.request, call.settings.consumer
  local free_workers, started = request.workers, {}

  local function new_run(tenant)
    local id = consumer .. ' ' .. request.sequence .. '.' .. free_workers
    return { id = id, tenant = tenant, ids = {}, lanes = {} }
  end

  local function add_tickets(run, popped)
    local count = #run.ids
    for i, ticket in ipairs(popped) do
      run.ids[count + i], run.lanes[count + i] = select(2, parse_ticket(ticket))
    end
  end

  -- A retry that returns without having started must get its place back. Otherwise, it would count as a new event.
  local function keep_ranks_of_retries(run, popped)
    for i, ticket in ipairs(popped) do
      if tickets.is_retry(ticket) then
        run.ranks = run.ranks or {}
        run.ranks[run.ids[i]] = rank_in(ticket)
      end
    end
  end

  -- Fills a short run with the following events of its lanes.
  local function extend(run)
    if not call.may_have_tickets then return end
    if #run.ids >= budget.run_length() or redis.call('EXISTS', blocked) == 0 then return end
    for i = 1, #run.ids do
      local room = budget.run_length() - #run.ids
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
      if lane == intake.SHARED_LANE then
        had_lane = true
        local _, needed_lane = intake.classify(entries[i])
        if needed_lane == '' then run.lanes[i] = '' else keeps_lane = true end
      end
    end
    if keeps_lane or not had_lane then return end
    tickets.advance_lane(run.tenant, intake.SHARED_LANE)
    tickets.flush()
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
    settler.save_run(run)
    -- One packed value costs both sides much less than a nested reply.
    local packed = cmsgpack.pack(run.lanes, entries)
    push(started, run.id, packed)
    free_workers = free_workers - 1
    budget.spend_events(#entries)
    budget.spend_bytes(#packed)
  end

  -- Serves a tenant from the group's streams in turn. Otherwise, one stream could use up the tenant's whole limit.
  -- Takes and returns the end of the tenant's wait in this stream, or nil if it may start.
  local function share_turn(tenant, wait_end, was_served)
    local since, expiry, claimant = string.match(redis.call('HGET', claims, tenant) or '', '^(%d+) (%d+) (.*)$')
    if claimant and claimant ~= stream and tonumber(expiry) > call.now then
      return wait_end or (call.now - since > TIME_SLICE and call.now + SHARED_SLEEP) or nil
    end
    if wait_end and not was_served then
      since = claimant == stream and since or call.now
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
    if hold > call.now then
      wait_end = math.min(hold, call.now + MAX_SLEEP)
    elseif settings.tenantConcurrency and count_of(slots, tenant) >= settings.tenantConcurrency then
      wait_end = call.now + (settings.sharesTenants and SHARED_SLEEP or MAX_SLEEP)
    end
    if settings.sharesTenants then return share_turn(tenant, wait_end, was_served) end
    return wait_end
  end

  local function serve(tenant, hold)
    local run = new_run(tenant)
    local popped = tickets.pop_run(tenant, budget.run_length())
    add_tickets(run, popped)
    keep_ranks_of_retries(run, popped)
    -- The tenant's next turn follows those of all others.
    call.now = call.now + 0.001
    if count_of(ready, tenant) > 0 then
      redis.call('ZADD', turns, call.now, tenant)
    else
      redis.call('ZREM', turns, tenant)
    end
    if not run.ids[1] then return end

    start(run, {})
    if tenant == '' then return end
    redis.call('ZADD', slots, 0, tenant .. '\0' .. run.id)
    local interval = settings.tenantInterval
    if interval then
      -- A tenant may start 100 ms worth of runs in a burst. Otherwise, timer resolution would limit high rates.
      redis.call('ZADD', holds, math.max(hold, call.now - math.max(0, 100 - interval)) + interval, tenant)
    end
  end

  -- Returns true if a tenant is left that may start a run.
  local function take_turns()
    if not call.may_have_tickets then return false end
    local was_served = {}
    while true do
      local tenant = redis.call('ZRANGE', turns, '-inf', call.now, 'BYSCORE', 'LIMIT', 0, 1)[1]
      if not tenant then return false end
      if not budget.has_room() then return true end
      budget.spend_step()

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

  -- Divides entries that need not wait among new runs.
  local function start_all(entries, entry_lanes, run_length)
    for first = 1, #entries, run_length do
      local last = math.min(first + run_length - 1, #entries)
      local run, own_entries = new_run(''), { unpack(entries, first, last) }
      run.lanes = { unpack(entry_lanes, first, last) }
      for i, entry in ipairs(own_entries) do run.ids[i] = entry[1] end
      start(run, own_entries)
    end
  end

  -- Reads only as many new entries as the free workers need. Most of them then never get a ticket.
  local function start_new_entries()
    while free_workers > 0 and intake.may_have_unread() and budget.has_room() do
      local run_length, skipped_before = budget.run_length(), intake.skipped_count()
      local run_count = math.min(free_workers, math.ceil(ENTRIES_PER_READ / run_length))
      local read = intake.read_new(consumer, run_count * run_length)
      -- Large entries can follow a small one in the same read. They then get tickets, so that later calls start a few at a time.
      local fits_reply = #read <= budget.max_read()
      local entries, entry_lanes, waiting = intake.sort(read, fits_reply)
      assign(BACKLOG, waiting, 'JUSTID')
      budget.spend_step()
      budget.spend_events(#waiting + intake.skipped_count() - skipped_before)
      start_all(entries, entry_lanes, run_length)
      if waiting[1] and take_turns() then return true end
    end
    return intake.has_unread()
  end

  -- Tickets go before unread entries. So while retries wait, new events must get tickets too, or only retries would start.
  local function needs_new_tickets()
    local tenant = call.may_have_tickets and redis.call('ZRANGE', turns, 0, 0)[1]
    if not tenant or not tickets.has_retries(tenant) then return false end
    return tickets.count_new(tenant) < free_workers * budget.run_length()
  end

  -- Returns the id and the packed entries of each new run, and whether more runs could start.
  function dispatcher.hand_out()
    if settings.sortsAhead or needs_new_tickets() then intake.sort_ahead(budget.MAX_EVENTS / 2) end
    if settings.sortsAhead then return started, take_turns() end
    return started, take_turns() or start_new_entries()
  end

  function dispatcher.tidy_tenants()
    local expired = call.now - 1000
    if earliest(holds) <= expired then redis.call('ZREMRANGEBYSCORE', holds, '-inf', expired) end
    if not call.may_have_tickets then return end
    -- After a failover, the server's clock may be behind.
    local late = redis.call('ZRANGE', turns, call.now + MAX_SLEEP + 1, '+inf', 'BYSCORE', 'LIMIT', 0, budget.MAX_EVENTS)
    for _, tenant in ipairs(late) do
      redis.call('ZADD', turns, call.now, tenant)
    end
  end

  return dispatcher
end
