#!lua flags=allow-oom
-- Records the results of an instance, sorts new entries into the queues of their keys, and assigns entries to the instance in turns.
-- KEYS: see key-queues.lua. ARGV: group, consumer, the number of entries to take, MaxKeyConcurrency, the ms between two entries of a key,
-- a JSON object that maps each handled event type to whether it is ordered, the idle time in ms after which other
-- consumers lose their entries or -1 to skip this check, the ids of the consumer's entries in flight, and then four
-- arguments for each result (see record_result).
-- Returns {entries, their tickets, ids of deleted entries, ms until more entries may start or -1, number of recovered entries, number of
-- retries, 1 if the recovery is unfinished, 1 if more entries wait to be sorted}.
--@include entry-ids
--@include key-queues
local consumer, count, max_running, interval = ARGV[2], tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5])
local is_ordered, min_idle = cjson.decode(ARGV[6]), tonumber(ARGV[7])

-- These limits keep each call below about 10 ms.
local MAX_STEPS, MAX_BYTES = 500, 1048576
local entries, tickets, deleted = {}, {}, {}
local recovered, has_more = 0, false

local function ticket_of(entry)
  local key = field_of(entry, 'fairness_key') or ''
  -- Entries that were published without keys share the lane '*' (see key-queues.lua). It keeps them in order until an
  -- instance moves them to their own queues.
  local lane = field_of(entry, 'ordering_hash') or (is_ordered[field_of(entry, 'event_type') or ''] and '*' or '')
  local ms, sequence = string.match(entry[1], '^(%d+)-(%d+)$')
  local position = string.char(64 + #ms) .. ms .. string.char(64 + #sequence) .. sequence
  return make_ticket((string.gsub(key, '%z', '?')), position, (string.gsub(lane, '%z', '?')))
end

local function enqueue(ticket)
  redis.call('ZADD', unfinished, 0, ticket.member)
  if is_first_in_lane(ticket) then redis.call('ZADD', ready, 0, ticket.text) end
  changed_keys[ticket.key] = true
end

-- Reassigns an entry from its consumer to BACKLOG. The stored attempts show that the next delivery is not the first.
local function take_back(ticket, record)
  redis.call('XCLAIM', stream, group, BACKLOG, 0, ticket.id, 'JUSTID')
  redis.call('HSET', attempts, ticket.id, record)
  redis.call('ZREM', running, ticket.text)
  changed_keys[ticket.key] = true
end

-- Reassigns an entry to BACKLOG without counting its delivery, and moves it to the fairness key and lane in 'queue'.
local function move(ticket, queue, deliveries)
  local record = redis.call('HGET', attempts, ticket.id)
  redis.call('XCLAIM', stream, group, BACKLOG, 0, ticket.id, 'RETRYCOUNT', record and math.max(0, deliveries - 1) or 1, 'JUSTID')
  finish(ticket)
  if record then redis.call('HSET', attempts, ticket.id, record) end
  local key, lane = string.match(queue, '^(%Z*)%z(%Z*)$')
  enqueue(make_ticket(key, ticket.position, lane))
end

-- The kinds are 'done', 'retry', 'hold' (a retry that holds back the whole key), 'move', whose record is the new queue, and 'now', which
-- ends the delay of an entry id.
local function record_result(kind, text, delay, record)
  if kind == 'now' then
    local entry = redis.call('XRANGE', stream, text, text)[1]
    if entry then redis.call('ZADD', delayed, 'XX', now, ticket_of(entry).text) end
    return
  end
  local ticket = parse_ticket(text)
  local pending = pending_of(ticket)
  -- The events of all tenants that were published without a key pass through the empty key, so nothing may hold it back.
  if kind == 'hold' and ticket.key == '' then kind = 'retry' end
  if kind == 'hold' then redis.call('ZADD', holds, 'GT', now + delay, ticket.key) end
  if not pending then return finish(ticket) end
  -- After a lost reply or a failover, the entry can have another ticket. The next recovery then requeues it.
  if kind == 'done' or pending[2] ~= consumer or not redis.call('ZSCORE', running, text) then return end
  if kind == 'move' then return move(ticket, record, pending[4]) end
  take_back(ticket, record)
  -- The wait of the whole key also delays this entry, so that resuming the key ends both waits.
  redis.call('ZADD', delayed, kind == 'hold' and now or now + delay, ticket.text)
end

-- Requeues the entries of crashed instances, and those that this consumer never received.
local function recover()
  local known, known_count, taken = {}, 0, {}
  for id in string.gmatch(ARGV[8], '%S+') do
    known[id] = true
    known_count = known_count + 1
  end
  for _, text in ipairs(redis.call('ZRANGE', running, 0, -1)) do
    local ticket = parse_ticket(text)
    local pending = pending_of(ticket)
    if not pending then
      finish(ticket)
    elseif pending[2] == BACKLOG then
      -- The entry had a second ticket, under which it was returned. This one would occupy a worker of its key for ever.
      redis.call('ZREM', running, text)
      enqueue(ticket)
    else
      taken[ticket.id] = ticket
    end
  end
  for _, info in ipairs(redis.call('XINFO', 'CONSUMERS', stream, group)) do
    local name = fields_of(info)['name']
    local idle = name == consumer and 0 or min_idle
    local found = name == BACKLOG and {} or redis.call('XPENDING', stream, group, 'IDLE', idle, '-', '+', known_count + MAX_STEPS, name)
    for _, pending in ipairs(found) do
      local id = pending[1]
      if recovered < MAX_STEPS and not (name == consumer and known[id]) then
        recovered = recovered + 1
        local entry = redis.call('XRANGE', stream, id, id)[1] or { id, {} }
        local ticket = taken[id] or ticket_of(entry)
        take_back(ticket, redis.call('HGET', attempts, id) or '{}')
        enqueue(ticket)
      end
    end
  end
  for _, key in ipairs(redis.call('ZRANGE', holds, '-inf', now - 1000, 'BYSCORE', 'LIMIT', 0, 10 * MAX_STEPS)) do
    redis.call('ZREM', holds, key)
  end
end

local function sort_new_entries()
  local largest = tonumber(redis.call('ZSCORE', KEYS[10], 'bytes')) or 1
  local chunk = math.max(1, math.min(100, math.floor(MAX_BYTES / largest)))
  local sorted, bytes = 0, 0
  while sorted < MAX_STEPS and bytes < MAX_BYTES do
    local reply = redis.call('XREADGROUP', 'GROUP', group, BACKLOG, 'COUNT', chunk, 'STREAMS', stream, '>')
    local new = reply and reply[1][2] or {}
    for _, entry in ipairs(new) do
      enqueue(ticket_of(entry))
      for i = 2, #entry[2], 2 do bytes = bytes + #entry[2][i] end
    end
    if #new < chunk then return end
    sorted = sorted + chunk
  end
  has_more = true
end

local function end_delays()
  local due = redis.call('ZRANGE', delayed, '-inf', now, 'BYSCORE', 'LIMIT', 0, MAX_STEPS)
  for _, text in ipairs(due) do
    redis.call('ZREM', delayed, text)
    redis.call('ZADD', ready, 0, text)
    changed_keys[parse_ticket(text).key] = true
  end
  return #due
end

-- Assigns an entry to the consumer, and returns it. Returns nil if there is nothing to deliver for this ticket.
local function assign(ticket)
  local pending = pending_of(ticket)
  if not pending then return finish(ticket) end
  if not is_first_in_lane(ticket) then return nil end
  redis.call('ZADD', running, 0, ticket.text)
  -- An instance without the fairness key may have claimed the entry.
  if pending[2] ~= BACKLOG then return nil end

  local record = redis.call('HGET', attempts, ticket.id)
  local deliveries = record and pending[4] + 1 or 1
  local entry = redis.call('XCLAIM', stream, group, consumer, 0, ticket.id, 'RETRYCOUNT', deliveries)[1]
  if not entry then
    deleted[#deleted + 1] = ticket.id
    return finish(ticket)
  end
  entries[#entries + 1] = record and { entry[1], entry[2], deliveries, record } or entry
  tickets[#tickets + 1] = ticket.text
  return entry
end

-- Starts at most one entry of a key, and moves the key behind the other waiting keys.
local function serve(key)
  local hold = tonumber(redis.call('ZSCORE', holds, key)) or 0
  if hold <= now then
    local text = count_of(running, key) < max_running and first_of(ready, key)
    if not text then return redis.call('ZREM', turns, key) end
    redis.call('ZREM', ready, text)
    local entry = assign(parse_ticket(text))
    if entry and interval > 0 and key ~= '' and is_ordered[field_of(entry, 'event_type') or ''] ~= nil then
      -- A key may start 100 ms worth of entries in a burst. Otherwise, timer resolution would limit high rates.
      hold = math.max(hold, now - math.max(0, 100 - interval)) + interval
      redis.call('ZADD', holds, hold, key)
    end
  end
  redis.call('ZADD', turns, math.max(now, hold), key)
end

local function take_turns()
  local steps = 0
  while #entries < count and steps < MAX_STEPS do
    local keys = redis.call('ZRANGE', turns, '-inf', now, 'BYSCORE', 'LIMIT', 0, math.min(count - #entries, MAX_STEPS))
    if not keys[1] then return end
    for _, key in ipairs(keys) do serve(key) end
    steps = steps + #keys
  end
end

local function earliest(set)
  return tonumber(redis.call('ZRANGE', set, 0, 0, 'WITHSCORES')[2]) or PAUSED
end

for i = 9, #ARGV, 4 do record_result(unpack(ARGV, i, i + 3)) end
if min_idle >= 0 then recover() end
if recovered == MAX_STEPS then
  -- Older entries must be requeued before newer ones start.
  update_keys()
  return { entries, tickets, deleted, 0, recovered, 0, 1, 1 }
end
sort_new_entries()
local retries = end_delays()
update_keys()
take_turns()
update_keys()

local due = math.min(earliest(turns), earliest(delayed))
if not entries[1] and due > now + 1000 then
  -- This XREADGROUP returns no entries, but resets the consumer's idle time. Otherwise, a group whose keys must all
  -- wait would appear to have no running instance.
  redis.call('XREADGROUP', 'GROUP', group, consumer, 'STREAMS', stream, '18446744073709551615-0')
end
local wait = due < PAUSED and math.max(0, math.ceil(due - now)) or -1
return { entries, tickets, deleted, wait, recovered, retries, 0, has_more and 1 or 0 }
