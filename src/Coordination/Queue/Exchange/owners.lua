-- Takes runs away from silent consumers.
--
-- A consumer with runs has a field in the hash of owners: the number of its last call, and its deadline. Deadlines use
-- a clock that runs only while consumers of the group reach Redis, so an outage makes no consumer seem silent.
--
-- From entry-ids.lua: fields_of.
-- From queue-functions.lua: assign, push.
-- From queue-keys.lua: BACKLOG, group, holds, owners, PAUSED, runs, slots, stream.
local function new_ownership(call, budget, notes, settler, intake)
  local ownership = {}
  local CLOCK = '(clock)'

  local settings, request, consumer = call.settings, call.request, call.settings.consumer
  local own_record, clock_record = unpack(redis.call('HMGET', owners, consumer, CLOCK))
  local last_sequence = tonumber(string.match(own_record or '0', '^%d+'))
  local clock, ticked_at = string.match(clock_record or '0 0', '^(%d+) (%d+)$')
  local whole_ms = math.floor(call.now)
  clock = clock + math.max(0, math.min(whole_ms - ticked_at, 2 * settings.heartbeat))
  local keeps_runs, recovered_count = own_record ~= false, 0

  local function owner_of(run_id)
    return string.match(run_id, '^(.*) ')
  end

  -- Deletes the records and the slots of silent consumers. Returns the set of the other owners, without the caller.
  local function expire_owners()
    local living, has_expired = {}, false
    for name, record in pairs(clock_record and fields_of(redis.call('HGETALL', owners)) or {}) do
      if name ~= CLOCK and name ~= consumer then
        if tonumber(string.match(record, '%d+$')) >= clock then
          living[name] = true
        else
          redis.call('HDEL', owners, name)
          has_expired = true
        end
      end
    end
    for _, slot in ipairs(has_expired and redis.call('ZRANGE', slots, 0, -1) or {}) do
      local owner = owner_of(string.match(slot, '%z(.*)$'))
      if owner ~= consumer and not living[owner] then redis.call('ZREM', slots, slot) end
    end
    return living
  end

  -- Deletes the caller's slots whose runs were deleted by a restart of the group. The operator may not access the slots.
  local function free_unused_slots()
    for _, slot in ipairs(own_record and redis.call('ZRANGE', slots, 0, -1) or {}) do
      local tenant, id = string.match(slot, '^(%Z*)%z(.*)$')
      if owner_of(id) == consumer and not redis.call('HGET', runs, id) then
        settler.delete_run({ id = id, tenant = tenant })
      end
    end
  end

  local function count_crashes(id, count)
    notes.count_crashes(id, count)
    recovered_count = recovered_count + 1
  end

  -- Requeues the runs of silent consumers, and those whose reply the caller never got.
  -- Returns whether the caller keeps a run, and whether the recovery is complete.
  local function recover_runs(living, lost)
    local is_held, is_kept, room = {}, {}, budget.MAX_EVENTS
    for _, id in ipairs(request.held) do is_held[id] = true end
    for _, id in ipairs(redis.call('HKEYS', runs)) do
      local owner = owner_of(id)
      local is_own = owner == consumer and own_record
      if is_own and (is_held[id] or room <= 0) then
        is_kept[id] = true
      elseif not living[owner] and room > 0 then
        local run = settler.load_run(id)
        for _, entry_id in ipairs(run.ids) do
          if entry_id ~= '' and not is_own then count_crashes(entry_id, 1) end
        end
        settler.settle(run, '', {})
        room = room - #run.ids - 3
      end
    end
    settler.flush()
    for _, id in ipairs(request.held) do
      if not is_kept[id] then push(lost, id) end
    end
    return next(is_kept) ~= nil, room > 0
  end

  -- Queues the entries that another program has read in this group and left pending, and removes unused consumer names.
  local function adopt_entries(living)
    for _, listed in ipairs(redis.call('XINFO', 'CONSUMERS', stream, group)) do
      local other = fields_of(listed)
      local name = other['name']
      if name ~= BACKLOG and name ~= consumer and not living[name] and recovered_count < budget.MAX_STEPS then
        if other['pending'] > 0 then
          local ids, entries = {}, {}
          local count = math.min(budget.MAX_STEPS, budget.max_read())
          local idle = redis.call('XPENDING', stream, group, 'IDLE', settings.minIdle, '-', '+', count, name)
          for i, pending in ipairs(idle) do
            if not budget.has_bytes() then break end
            ids[i] = pending[1]
            entries[i] = redis.call('XRANGE', stream, ids[i], ids[i])[1] or { ids[i], {} }
            budget.spend_entry(entries[i])
            count_crashes(ids[i], pending[4])
          end
          assign(BACKLOG, ids, 'JUSTID')
          intake.sort(entries)
        elseif other['idle'] > settings.minIdle then
          redis.pcall('XGROUP', 'DELCONSUMER', stream, group, name)
        end
      end
    end
  end

  -- Handles a heartbeat. Adds the ids of the runs that the caller has lost to the given list.
  -- Returns the number of events that were taken from silent consumers.
  function ownership.recover(lost)
    local living = expire_owners()
    local has_runs, is_complete = recover_runs(living, lost)
    keeps_runs = has_runs
    if is_complete then adopt_entries(living) end
    free_unused_slots()
    return recovered_count
  end

  -- Returns the ids of the caller's runs whose tenant is paused.
  function ownership.runs_of_paused_tenants()
    local paused = {}
    if not keeps_runs or not settings.tenantConcurrency then return paused end
    for _, slot in ipairs(redis.call('ZRANGE', slots, 0, -1)) do
      local tenant, id = string.match(slot, '^(%Z*)%z(.*)$')
      if owner_of(id) == consumer and tonumber(redis.call('ZSCORE', holds, tenant)) == PAUSED then push(paused, id) end
    end
    return paused
  end

  function ownership.is_overtaken()
    return tonumber(request.sequence) <= last_sequence
  end

  function ownership.save(has_new_runs)
    local time = string.format('%.0f %.0f', clock, whole_ms)
    if keeps_runs or has_new_runs then
      local record = string.format('%s %.0f', request.sequence, clock + settings.minIdle)
      redis.call('HSET', owners, CLOCK, time, consumer, record)
    elseif clock_record then
      redis.call('HDEL', owners, consumer, CLOCK)
      if redis.call('HGETALL', owners)[1] then redis.call('HSET', owners, CLOCK, time) end
    end
  end

  return ownership
end
