-- Reads new entries from the stream, and sorts them into the queue.
-- From queue-functions.lua: call_for_all, name_of_lane, push.
-- From queue-keys.lua: BACKLOG, group, info, lanes, stream.
local function new_intake(call, budget, tickets, settler)
  local intake = {}
  -- The lane of all entries that lack an ordering key, but may need one.
  intake.SHARED_LANE = '*'
  local READ_STEP = 8

  local settings = call.settings
  local may_have_unread, skipped_count, entries_read = true, 0, 0

  local function has_unread()
    -- Checking for a large entry costs as much as fetching it. If this guess is wrong, the next read finds nothing.
    if budget.has_large_entries() and info['lag'] ~= 0 then return true end
    local entry = redis.call('XRANGE', stream, '(' .. call.last_read_id, '+', 'COUNT', 1)[1]
    if entry then budget.note_size(entry) end
    return entry ~= nil
  end

  -- Reads a few entries at a time, because their sizes are not known yet.
  function intake.read_new(reader, count)
    local entries = {}
    may_have_unread = has_unread()
    while may_have_unread and #entries < math.min(count, budget.max_read()) do
      local step = math.min(READ_STEP, count - #entries, budget.max_read() - #entries)
      local streams = redis.call('XREADGROUP', 'GROUP', group, reader, 'COUNT', step, 'STREAMS', stream, '>')
      local read = streams and streams[1][2] or {}
      may_have_unread = #read == step
      for _, entry in ipairs(read) do
        budget.spend_entry(entry)
        entries[#entries + 1] = entry
      end
    end
    if entries[1] then call.last_read_id = entries[#entries][1] end
    entries_read = entries_read + #entries
    return entries
  end

  -- Other programs can write any bytes, including those that separate the parts of a ticket.
  local function without(pattern, text)
    return string.find(text, pattern) and (string.gsub(text, pattern, '?')) or text
  end

  -- Returns the tenant and the lane of an entry, and whether it is a retry. Returns nil if the group skips it.
  function intake.classify(entry)
    local fields = entry[2]
    local event_type, tenant, lane, history, only_for, is_retry
    for i = #fields - 1, 1, -2 do
      local name, value = fields[i], fields[i + 1]
      if name == 'event_type' then event_type = value
      elseif name == 'fairness_key' then tenant = without('[%z\255]', value)
      elseif name == 'ordering_hash' then lane = without('[%z \255]', value)
      elseif name == 'aspireredis_history' then history = without('[%z \255]', value)
      elseif name == 'queued_as_retry' then is_retry = true
      elseif name == 'only_for_group' then only_for = value end
    end

    local treatment = settings.types[event_type or settings.defaultType] or 'unknown'
    if treatment == 'skipped' or (only_for and only_for ~= group) then return nil end
    -- An event of a history keeps the order of that history, unless its type declares another one.
    if treatment ~= 'ordered' then lane = lane or history end
    -- Keep events of an unknown type in order. The type may require it, and the order cannot be restored later.
    return tenant or '', lane or (treatment == 'unordered' and '' or intake.SHARED_LANE), is_retry
  end

  -- Puts new entries into their lanes. With may_start, the entries that have no tenant and need not wait get no ticket.
  -- Returns these entries, their lanes, and the ids of the entries that must wait.
  function intake.sort(entries, may_start)
    local tenant_of, lane_of, is_retry, names, skipped = {}, {}, {}, {}, {}
    for i, entry in ipairs(entries) do
      local tenant, lane, is_marked = intake.classify(entry)
      tenant_of[i], lane_of[i] = tenant or false, lane or false
      is_retry[i] = is_marked
      if not tenant then push(skipped, entry[1]) elseif lane ~= '' then names[#names + 1] = name_of_lane(tenant, lane) end
    end
    settler.acknowledge(skipped)
    skipped_count = skipped_count + #skipped

    local stored = names[1] and redis.call('HMGET', lanes, unpack(names))
    local is_used, changes, starting, starting_lanes, waiting, ordered = {}, {}, {}, {}, {}, 0
    for i, entry in ipairs(entries) do
      local id, tenant, lane, is_behind = entry[1], tenant_of[i], lane_of[i], false
      if tenant and lane ~= '' then
        ordered = ordered + 1
        local name = names[ordered]
        is_behind = is_used[name] or stored[ordered]
        is_used[name] = true
        push(changes, name, is_behind and '1' or '0')
      end
      if may_start and tenant == '' and not is_behind then
        push(starting, entry)
        push(starting_lanes, lane)
      elseif tenant then
        waiting[#waiting + 1] = id
        tickets.change_size(tenant, 1)
        if is_behind then
          tickets.block(tenant, id, lane, is_retry[i])
        elseif is_retry[i] then
          tickets.make_retry_ready(tenant, id, lane)
        else
          tickets.make_ready(tenant, id, lane)
        end
      end
    end
    call_for_all('HSET', lanes, changes)
    tickets.flush()
    return starting, starting_lanes, waiting
  end

  function intake.sort_ahead(count)
    while count > 0 and may_have_unread and budget.has_bytes() do
      local entries = intake.read_new(BACKLOG, math.min(count, 100))
      intake.sort(entries)
      count = count - #entries
    end
    -- The bytes that were read for sorting must not count towards the size limit of the reply.
    budget.reset_bytes()
  end

  function intake.may_have_unread() return may_have_unread end
  function intake.has_unread() return may_have_unread and has_unread() end
  function intake.skipped_count() return skipped_count end
  function intake.entries_read() return entries_read end

  return intake
end
