-- The queues of a group that serves fairness keys in turns. KEYS: see StreamKeys.QueuesOf. ARGV[1]: the group's name in Redis.
-- The queues contain only ids. A waiting entry is also pending for the consumer BACKLOG, so nothing trims or erases it, and an instance
-- without the fairness key can still take it over. The list of pending entries takes precedence: a queued id whose
-- entry is not pending is dropped.
-- A ticket represents an entry in the queues. It consists of a fairness key, an entry id that sorts as text, and a
-- lane. The lane is a digest of the ordering key, or '' for an entry that is not ordered. Entries with the same
-- non-empty lane are delivered one at a time.
local stream, attempts, group = KEYS[1], KEYS[2], ARGV[1]
-- Sorted as text: all unfinished entries by key and lane; the tickets that may start; the tickets that instances have taken.
local unfinished, ready, running = KEYS[3], KEYS[4], KEYS[5]
-- Sorted by time: the tickets that wait for a retry; the keys that may have a ready ticket; the keys that must not start an entry yet.
local delayed, turns, holds = KEYS[6], KEYS[7], KEYS[9]
local sizes = KEYS[8]
local BACKLOG, PAUSED = '(backlog)', 1e15

local time = redis.call('TIME')
local now = time[1] * 1000 + time[2] / 1000
local changed_keys = {}

local function field_of(entry, name)
  local fields = entry[2]
  for i = 1, #fields, 2 do
    if fields[i] == name then return fields[i + 1] end
  end
end

local function make_ticket(key, position, lane)
  local ms, sequence = string.match(position, '^%u(%d+)%u(%d+)$')
  return {
    key = key,
    lane = lane,
    position = position,
    id = ms .. '-' .. sequence,
    text = key .. '\0' .. position .. '\0' .. lane,
    member = key .. '\0' .. lane .. '\0' .. position,
  }
end

local function parse_ticket(text)
  return make_ticket(string.match(text, '^(%Z*)%z(%Z*)%z(%Z*)$'))
end

local function parse_member(member)
  local key, lane, position = string.match(member, '^(%Z*)%z(%Z*)%z(%Z*)$')
  return make_ticket(key, position, lane)
end

local function first_of(set, prefix)
  return redis.call('ZRANGE', set, '[' .. prefix .. '\0', '(' .. prefix .. '\1', 'BYLEX', 'LIMIT', 0, 1)[1]
end

local function count_of(set, key)
  return redis.call('ZLEXCOUNT', set, '[' .. key .. '\0', '(' .. key .. '\1')
end

local function is_first_in_lane(ticket)
  return ticket.lane == '' or first_of(unfinished, ticket.key .. '\0' .. ticket.lane) == ticket.member
end

-- Returns {id, consumer, idle time, delivery count}, or nil.
local function pending_of(ticket)
  return redis.call('XPENDING', stream, group, ticket.id, ticket.id, 1)[1]
end

-- Forgets an entry that is no longer pending, and lets the next one in its lane start.
local function finish(ticket)
  local frees_lane = ticket.lane ~= '' and is_first_in_lane(ticket)
  redis.call('ZREM', unfinished, ticket.member)
  redis.call('ZREM', running, ticket.text)
  redis.call('HDEL', attempts, ticket.id)
  local following = frees_lane and first_of(unfinished, ticket.key .. '\0' .. ticket.lane)
  if following then redis.call('ZADD', ready, 0, parse_member(following).text) end
  changed_keys[ticket.key] = true
end

-- Updates the sizes of the changed keys, and gives each a turn unless it has one.
local function update_keys()
  for key in pairs(changed_keys) do
    local size = count_of(unfinished, key)
    if size > 0 then
      redis.call('ZADD', sizes, size, key)
      redis.call('ZADD', turns, 'NX', now, key)
    else
      redis.call('ZREM', sizes, key)
      redis.call('ZREM', turns, key)
    end
  end
  changed_keys = {}
end
