-- Stores runs, and takes their events back from the workers.
-- From archive-marks.lua: archive_marks.
-- From dead-letter.lua: dead_letter.
-- From entry-ids.lua: fields_of, id_before.
-- From queue-functions.lua: assign, call_for_all, push, ticket_of.
-- From queue-keys.lua: all_groups, BACKLOG, dead_letters, delayed, formats, group, holds, runs, slots, state, stream, unreadable.
-- From read-count.lua: read_count.
local function new_settler(call, tickets, notes, held_until)
  local settler = {}
  --@include archive-marks
  --@include dead-letter

  -- A commit checks this text to learn that its handler still has the event. See EventRun.FenceVersion.
  local RUN_HEADER = '0000000000000000 '
  local DONE, KEEP, DEAD, LOST = string.byte('dkxl', 1, 4)
  local NO_DETAILS = {}

  local settings = call.settings
  local outcome = {
    lost = {},                   -- The ids of the reported runs that no longer exist.
    refused = {},                -- The ids of the entries whose dead letters Redis has refused.
    refusal = false,             -- The error for the first of them.
    held_until = held_until,     -- The time until which the whole group waits.
    has_new_unreadable = false,  -- Whether an event has started to wait for another instance.
  }

  -- These changes are collected until flush(), so that many short runs need no more commands than one long run.
  local finished_ids, saved_runs, deleted_runs = {}, {}, {}
  local lost_count = 0

  local function decode_run(record)
    return record and cmsgpack.unpack(string.sub(record, #RUN_HEADER + 1))
  end

  function settler.load_run(id)
    return decode_run(redis.call('HGET', runs, id))
  end

  function settler.save_run(run)
    push(saved_runs, run.id, RUN_HEADER .. cmsgpack.pack(run))
  end

  function settler.delete_run(run)
    push(deleted_runs, run.id)
    if run.tenant == '' then return end
    redis.call('ZREM', slots, run.tenant .. '\0' .. run.id)
    tickets.wake_tenant(run.tenant)
  end

  local function is_needed_by_other_group(id)
    for _, reply in ipairs(all_groups) do
      local other = fields_of(reply)
      if other['name'] ~= group then
        if id_before(other['last-delivered-id'], id) then return true end
        if other['pending'] > 0 and redis.call('XPENDING', stream, other['name'], id, id, 1)[1] then return true end
      end
    end
    return false
  end

  function settler.acknowledge(ids)
    if not ids[1] then return end
    redis.call('XACK', stream, group, unpack(ids))
    notes.delete(ids)
    if not settings.deletesHandled then return end
    for _, id in ipairs(ids) do
      if not is_needed_by_other_group(id) then redis.call('XDEL', stream, id) end
    end
  end

  function settler.flush()
    settler.acknowledge(finished_ids)
    call_for_all('HSET', runs, saved_runs)
    call_for_all('HDEL', runs, deleted_runs)
    finished_ids, saved_runs, deleted_runs = {}, {}, {}
    if lost_count > 0 then
      redis.call('HSET', state, 'lost', read_count.format_losses(read_count.recent_losses() + lost_count))
      lost_count = 0
    end
    tickets.flush()
  end

  -- A stack trace is ten times as large as a small event, and a long outage gives all dead letters the same one.
  local function has_room_for_stack_trace()
    local MAX_LETTERS, INTERVAL = 100, 60000
    local count = redis.pcall('XLEN', dead_letters)
    if type(count) ~= 'number' or count < MAX_LETTERS then return true end
    if call.now - (redis.call('HGET', state, 'traced') or 0) < INTERVAL then return false end
    redis.call('HSET', state, 'traced', call.now)
    return true
  end

  -- Returns false if Redis refuses the dead letter, for example because its key has another type.
  local function add_dead_letter(id, detail)
    local entry = redis.call('XRANGE', stream, id, id)[1]
    if not entry then
      lost_count = lost_count + 1
      return true
    end
    local stack_trace = has_room_for_stack_trace() and notes.cause_of(id, detail) or ''
    -- A derived id must be stored, because a requeue gives the entry another id, and can change its fields.
    if detail.eventId then dead_letter.set_field(entry[2], 'event_id', detail.eventId) end
    if detail.attempts.givenUp.isCompensated then dead_letter.set_field(entry[2], 'aspireredis_compensated', '1') end
    local fields = dead_letter.format(group, entry, detail.attempts.givenUp, stack_trace, call.now)
    local added = redis.pcall('XADD', dead_letters, '*', unpack(fields))
    if type(added) == 'string' then return true end
    push(outcome.refused, id)
    outcome.refusal = outcome.refusal or added.err
    detail.delay = 1000
    return false
  end

  local function save_detail(tenant, id, detail)
    if detail.attempts then notes.save_attempts(id, detail) end
    if detail.tenantHold then redis.call('ZADD', holds, 'GT', call.now + detail.tenantHold, tenant) end
    if detail.groupHold and call.now + detail.groupHold > outcome.held_until then
      outcome.held_until = call.now + detail.groupHold
      redis.call('HSET', state, 'held', outcome.held_until)
    end
  end

  -- Gives a ticket to the first event of a lane.
  local function requeue(run, id, lane, detail)
    local tenant = run.tenant
    call.may_have_tickets = true
    if detail.format then
      redis.call('ZADD', unreadable, 0, detail.format .. '\0' .. ticket_of(tenant, '', id, lane))
      redis.call('ZADD', formats, 'NX', call.now, detail.format)
      outcome.has_new_unreadable = true
    elseif detail.delay then
      redis.call('ZADD', delayed, call.now + detail.delay, ticket_of(tenant, '', id, lane))
    elseif detail.tenantHold or detail.groupHold then
      tickets.make_retry_ready(tenant, id, lane)
    else
      tickets.make_ready(tenant, id, lane, run.ranks and run.ranks[id])
    end
  end

  -- Applies one code to each event of a run. An event without a known code returns to the queue. A settled event loses
  -- its id in the run, so a repeated report changes nothing.
  function settler.settle(run, codes, details)
    local tenant, finished_count, returned, is_running = run.tenant, 0, {}, false
    -- For each lane of the run, whether one of its events is unfinished.
    local is_open = {}
    for i, id in ipairs(run.ids) do
      if id ~= '' then
        local code, lane, detail = string.byte(codes, i), run.lanes[i] or '', details[id] or NO_DETAILS
        if code == LOST then lost_count = lost_count + 1 end
        if code == DONE or code == LOST or (code == DEAD and add_dead_letter(id, detail)) then
          push(finished_ids, id)
          finished_count = finished_count + 1
          is_open[lane] = is_open[lane] or false
        else
          save_detail(tenant, id, detail)
          if code == KEEP then
            is_running = true
          elseif lane ~= '' and is_open[lane] then
            push(returned, id)
            tickets.block(tenant, id, lane)
          else
            push(returned, id)
            requeue(run, id, lane, detail)
          end
          is_open[lane] = true
        end
        if code ~= KEEP then run.ids[i] = '' end
      end
    end

    assign(BACKLOG, returned, 'JUSTID')
    tickets.change_size(tenant, -finished_count)
    for lane, has_unfinished in pairs(is_open) do
      if not has_unfinished then tickets.advance_lane(tenant, lane) end
    end
    if is_running then settler.save_run(run) else settler.delete_run(run) end
  end

  function settler.settle_reports(reports)
    if not reports[1] then return outcome end
    local run_ids, marks = {}, {}
    for _, report in ipairs(reports) do push(run_ids, report.run) end
    local records = redis.call('HMGET', runs, unpack(run_ids))
    for number, report in ipairs(reports) do
      local run = decode_run(records[number])
      if run and report.firstMark then
        for i = report.firstMark, report.lastMark do push(marks, KEYS[i]) end
      end
      if run then settler.settle(run, report.codes, report.details) else push(outcome.lost, report.run) end
    end
    settler.flush()
    if marks[1] then
      local first = call.request.firstArchive
      archive_marks(marks, { KEYS[first], KEYS[first + 1] }, settings.deduplicationPeriod, call.now)
    end
    return outcome
  end

  return settler
end
