-- KEYS: stream, state of the group, dead letters, due times of the schedule. ARGV: group.
-- Returns an empty array if the group does not exist; otherwise an array of
--   the lag, which includes overdue scheduled events, or -1 if it is unknown;
--   the number of pending entries;
--   the age of the oldest pending entry in ms, or -1;
--   the number of consumers;
--   the number of dead letters;
--   the ms since a consumer last requested entries, or -1 if no entries are waiting;
--   1 if the group is paused.
--@include find-group
--@include server-ms
if not info then return {} end
local age = -1
if info['pending'] > 0 then
  local oldest = redis.call('XPENDING', KEYS[1], name)[2]
  age = math.max(0, server_ms() - tonumber(string.match(oldest, '^%d+')))
end
local lag = info['lag'] or -1
-- After a failover, the lag that Redis reports can be too high by hundreds of thousands, and is never corrected. The reason is that a
-- replica counts fewer reads than its primary (seen with Redis 7.0.15). If fewer than 100 entries are waiting, count them instead.
local waiting = #redis.call('XRANGE', KEYS[1], '(' .. info['last-delivered-id'], '+', 'COUNT', 100)
if waiting < 100 then lag = waiting end
if lag >= 0 then lag = lag + redis.call('ZCOUNT', KEYS[4], '-inf', server_ms()) end
-- The entries in the queues of fairness keys are pending for Redis, but no instance has them. See key-queues.lua.
local pending, consumers, silence = info['pending'], info['consumers'], -1
for _, reply in ipairs(redis.call('XINFO', 'CONSUMERS', KEYS[1], name)) do
  local consumer = fields_of(reply)
  if consumer['name'] == '(backlog)' then
    if lag >= 0 then lag = lag + consumer['pending'] end
    pending = pending - consumer['pending']
    consumers = consumers - 1
  end
  if silence < 0 or consumer['idle'] < silence then silence = consumer['idle'] end
end
if lag == 0 then silence = -1 end
local is_paused = redis.call('HGET', KEYS[2], 'paused') and 1 or 0
return { lag, pending, age, consumers, redis.call('XLEN', KEYS[3]), silence, is_paused }
