#!lua flags=allow-oom
-- The only call of a consumer: settles finished events, queues the work that is due, and hands out new runs.
-- KEYS: see queue-keys.lua, then the keys that the reports refer to. ARGV: group, and the settings and the request as
-- JSON. Returns nil if the group does not exist. ExchangeScript.cs writes the arguments and reads the result.
--@include queue-keys
if not info then return false end

-- These limits keep a call at a few milliseconds.
local MAX_EVENTS, MAX_STEPS, MAX_BYTES, MAX_FORMATS = 1000, 200, 2097152, 100

local settings, request = cjson.decode(ARGV[2]), cjson.decode(ARGV[3])
local consumer = settings.consumer
local generation, is_paused, held_until = unpack(redis.call('HMGET', state, 'generation', 'paused', 'held'))
held_until = tonumber(held_until) or 0
local reply = { runs = {}, lost = {}, refused = {}, formats = {}, recovered = 0, retries = 0, skipped = 0 }
local has_new_unreadable = false

--@include tickets
--@include settle
--@include hand-out
--@include owners

-- Redis does not undo half a script, so a missing permission could leave events without a ticket.
local function check_permissions()
  local function check(command, ...)
    if redis.acl_check_cmd(command, ...) then return end
    error({ err = 'NOPERM the user may not run ' .. command .. ' for this group. See docs/guides/security.md.' })
  end
  check('XREADGROUP', 'GROUP', group, consumer, 'STREAMS', stream, '>')
  check('XACK', stream, group, '0')
  check('XCLAIM', stream, group, consumer, '0', '0')
  if not request.held then return end
  check('XRANGE', stream, '-', '+')
  check('ZMSCORE', sizes, '')
  check('ZREMRANGEBYLEX', ready, '-', '+')
  if settings.deletesHandled then check('XDEL', stream, '0') end
  for _, key in ipairs({ runs, owners }) do
    check('HSET', key, '', '')
    check('HDEL', key, '')
    check('ZADD', key, '0', '')
    check('ZREM', key, '')
    check('ZLEXCOUNT', key, '-', '+')
    check('PEXPIRE', key, '0')
  end
end

local function earliest(set)
  return tonumber(redis.call('ZRANGE', set, '0', '0', 'WITHSCORES')[2]) or PAUSED
end

-- Calls a function for the first members of a set that are due, and removes them. Returns the next due time.
local function take_due(set, count, action)
  local due = earliest(set)
  if due > now then return due end
  for _, member in ipairs(redis.call('ZRANGE', set, '-inf', now, 'BYSCORE', 'LIMIT', 0, count)) do
    action(member)
    redis.call('ZREM', set, member)
    if bytes_left <= 0 then break end
  end
  return earliest(set)
end

local function append_timer(timer)
  local packed = redis.call('HGET', scheduled, timer)
  if not packed then return end
  local fields = cmsgpack.unpack(packed)
  record_size(fields)
  redis.call('XADD', stream, '*', unpack(fields))
  redis.call('HDEL', scheduled, timer)
end

local function queue_retry(ticket)
  make_retry_ready(parse_ticket(ticket))
  reply.retries = reply.retries + 1
end

-- Queues the unreadable events that the caller can read, or whose wait is over. Returns true if more of them are left.
local function queue_unreadable()
  local total = redis.call('ZCARD', formats)
  if total == 0 then return false end
  -- If there are too many formats for one call, each second has another page of them.
  local page = math.floor(now / 1000) % math.ceil(total / MAX_FORMATS)
  local last = math.min((page + 1) * MAX_FORMATS, total)
  local known = redis.call('ZRANGE', formats, math.max(0, last - MAX_FORMATS), last - 1, 'WITHSCORES')
  local room, has_more = math.min(request.workers * run_length, MAX_EVENTS), false
  for i = 1, #known, 2 do
    local format = known[i]
    local is_readable = request.readable[format]
    local is_expired = not is_readable and now - known[i + 1] >= settings.unreadableTimeout
    for _, member in ipairs((is_readable or is_expired) and pop(unreadable, format .. '\0', room) or {}) do
      make_ready(parse_ticket(string.sub(member, #format + 2)))
      room = room - 1
    end
    local count = count_of(unreadable, format)
    has_more = has_more or (count > 0 and (is_readable or is_expired))
    if count == 0 and (is_readable or (is_expired and total >= MAX_FORMATS)) then
      redis.call('ZREM', formats, format)
    elseif is_readable then
      redis.call('ZADD', formats, now, format)
    end
    push(reply.formats, { format, count, is_expired and 1 or 0 })
  end
  return has_more
end

local function tidy_tenants()
  redis.call('ZREMRANGEBYSCORE', holds, '-inf', now - 1000)
  -- After a failover, the server's clock may be behind.
  for _, tenant in ipairs(redis.call('ZRANGE', turns, now + MAX_SLEEP + 1, '+inf', 'BYSCORE', 'LIMIT', 0, MAX_EVENTS)) do
    redis.call('ZADD', turns, now, tenant)
  end
end

if tonumber(request.sequence) <= last_sequence then return redis.error_reply('ERR A later call has overtaken this one.') end
if redis.acl_check_cmd then check_permissions() end

-- Other groups need the timers too, so they fire even during a pause.
local due = take_due(schedule, 100, append_timer)
-- Large timers must not use up the budget for other events.
bytes_left = MAX_BYTES
settle_reports()

local has_runs = own_record
if request.held then
  local living, is_complete = expire_owners(), nil
  has_runs, is_complete = recover_runs(living)
  if is_complete then adopt_entries(living) end
  free_unused_slots()
  tidy_tenants()
end

local has_more = false
if held_until > now then
  due = math.min(due, held_until)
elseif not is_paused then
  due = math.min(due, take_due(delayed, MAX_STEPS, queue_retry))
  local has_unreadable = queue_unreadable()
  flush()
  has_more = hand_out() or has_unreadable
  if not has_more then due = math.min(due, earliest(turns)) end
  if settings.sortsAhead and may_have_unread then due = now end
end

save_owner(has_runs or reply.runs[1])
if request.held and (has_more or info['pending'] > 0 or held_until > now) then redis.call('HSET', state, 'seen', now) end
if (has_more and has_new_turns) or has_new_unreadable then wake_consumers(settings.channel) end

local wait = due < PAUSED and math.max(0, math.ceil(due - now)) or -1
local backlog = redis.call('EXISTS', ready, blocked)
local numbers = { tonumber(generation) or 0, has_more and 1 or 0, backlog, wait, reply.recovered, reply.retries, reply.skipped }
return { numbers, reply.runs, reply.lost, reply.formats, reply.refused, info['pending'] }
