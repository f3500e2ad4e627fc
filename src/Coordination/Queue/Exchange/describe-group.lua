-- KEYS: see queue-keys.lua. ARGV: group. Returns an empty array if the group does not exist; otherwise an array of
--   the lag, which includes overdue scheduled events, or -1 if it is unknown;
--   the number of events that are running or wait for a retry;
--   the age in ms of the oldest unfinished event that the group has read, or -1;
--   the number of dead letters;
--   the ms for which events have waited without a call from any consumer, or -1 if none is waiting;
--   1 if the group is paused.
--@include queue-keys
if not info then return {} end

-- Returns the time since which an entry has waited. Another program or a wrong clock can create an id in the future.
-- The wait of such an entry starts when this script first sees it, and is stored in a field of the group's state.
local function time_of(id, field)
  local seen_id, seen_at = string.match(redis.call('HMGET', state, field)[1] or '', '^(%S+) (%d+)$')
  if seen_id == id then return tonumber(seen_at) end
  local time = tonumber(string.match(id, '^%d+'))
  -- The caller may have only read access.
  if time > now then redis.pcall('HSET', state, field, string.format('%s %.0f', id, now)) end
  return time
end

local age, waiting_since = -1, tonumber(redis.call('ZRANGE', schedule, 0, 0, 'WITHSCORES')[2]) or now
if info['pending'] > 0 then
  local oldest = time_of(redis.call('XPENDING', stream, group)[2], 'oldest-pending')
  age = math.max(0, now - oldest)
  waiting_since = math.min(waiting_since, oldest)
end

local lag = info['lag'] or -1
-- After a failover, the lag that Redis reports can be too high by hundreds of thousands, and is never corrected. The reason is that a
-- replica counts fewer reads than its primary (seen with Redis 7.0.15). If fewer than 100 entries are waiting, count them instead.
local unread = redis.call('XRANGE', stream, '(' .. info['last-delivered-id'], '+', 'COUNT', 100)
if #unread < 100 then lag = #unread end
if unread[1] then waiting_since = math.min(waiting_since, time_of(unread[1][1], 'oldest-unread')) end

local queued = redis.call('ZCARD', ready) + redis.call('ZCARD', blocked) + redis.call('ZCARD', unreadable)
if lag >= 0 then lag = lag + queued + redis.call('ZCOUNT', schedule, '-inf', now) end

local is_paused, seen = unpack(redis.call('HMGET', state, 'paused', 'seen'))
local silence = lag == 0 and -1 or math.max(0, now - math.max(waiting_since, seen or 0))
return { lag, math.max(0, info['pending'] - queued), age, redis.call('XLEN', dead_letters), silence, is_paused and 1 or 0 }
