-- For all scripts about one group in one partition. KEYS: see StreamKeys.QueueOf. ARGV[1]: the group.
--
-- These scripts use four terms:
--   tenant  The events with one fairness key. Events without that key have the tenant '', which has no limits.
--   lane    A tenant's events with one ordering key. Only the first of them can start. The lane '' has no order.
--   run     The few events that one worker has fetched.
--   ticket  A reference to a waiting event, which is a member of one of the sorted sets below.
--
-- An event that the group has read is either in a run, or has exactly one ticket. In both cases, it is pending for
-- Redis, so nothing trims or erases it.
--
-- From entry-ids.lua: fields_of.
-- From server-us.lua: server_us.
--@include entry-ids
--@include server-us
local stream, state, group = KEYS[1], KEYS[2], ARGV[1]
local ready = KEYS[3]       -- The tickets of the events that may start, sorted by tenant, kind and age.
local blocked = KEYS[4]     -- The tickets that wait for an earlier event with the same ordering key.
local delayed = KEYS[5]     -- The tickets that wait for a retry, by due time.
local unreadable = KEYS[6]  -- The tickets that wait for another instance. Each is prefixed with its event's format.
local formats = KEYS[7]     -- The formats that an instance could not read, by the start of their wait.
local lanes = KEYS[8]       -- A hash of the lanes in use. The value is 1 if the lane may have blocked tickets.
                            -- It also has a field for each tenant whose next run begins with a retry.
local turns = KEYS[9]       -- The tenants that have ready tickets, by the time of their next turn.
local sizes = KEYS[10]      -- The tenants, by the number of their unfinished events.
local attempts = KEYS[11]   -- A hash with the EntryAttempts of each event that was delivered before.
local failures = KEYS[12]   -- A hash with the texts of their exceptions; see notes.lua.
local large = KEYS[13]      -- The ids of the large unfinished events, by size.
local runs = KEYS[14]       -- A hash with the events that each worker has.
-- All streams of the group in this partition share the next four keys.
local owners = KEYS[15]     -- A hash of the consumers that have runs; see owners.lua.
local slots = KEYS[16]      -- The tenant and the id of each run, sorted as text.
local holds = KEYS[17]      -- The waiting tenants, sorted by the time when their wait ends.
local claims = KEYS[18]     -- A hash with the stream that gets a tenant's next turn.
local dead_letters, schedule, scheduled, erased = unpack(KEYS, 19, 22)

-- BACKLOG is the consumer for which the events with a ticket are pending. PAUSED is a time that never comes.
local BACKLOG, PAUSED = '(backlog)', 1e15
local now = server_us() / 1000

-- The replies of XINFO GROUPS for all groups of the stream, and the fields of this group's reply, or nil if it does not exist.
local all_groups, info = redis.pcall('XINFO', 'GROUPS', stream), nil
-- If the stream does not exist, it has no groups. Otherwise, the second call raises the error.
if all_groups.err then all_groups = redis.call('EXISTS', stream) == 1 and redis.call('XINFO', 'GROUPS', stream) or {} end
for _, reply in ipairs(all_groups) do
  -- The name is the first field.
  if reply[2] == group then info = fields_of(reply) end
end

-- Deletes all tickets and runs. Running handlers can then no longer commit, and their consumers cancel them.
local function clear_queue()
  redis.call('UNLINK', unpack(KEYS, 3, 14))
end

local function size_of(entry)
  local fields, size = entry[2], 0
  for i = 2, #fields, 2 do size = size + #fields[i] end
  return size
end

-- Consumers also poll, so they still find the work if this user may not publish.
local function wake_consumers(channel)
  redis.pcall('PUBLISH', channel, 'group ' .. group)
end
