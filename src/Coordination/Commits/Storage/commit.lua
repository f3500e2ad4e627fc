#!lua
-- Commits transactions, one after another. Either all operations of a commit take effect, or none. Redis does not undo half a script, so
-- every check of a commit precedes its first write, including the checks of key types and permissions.
-- KEYS: the receipt, the small records that are checked, the lists of owners, the locks that must be free, and all other keys. Each key
-- appears once.
-- ARGV: the call's sequence number (0 if it needs no receipt), ms to keep the receipt, the positions in KEYS of the last small record, the
-- last list and the last lock, and the prefix of the channels that wake consumers. Then for each commit, its conditions and its changes in
-- MessagePack. Each of these operations is a list: a name, the positions of its keys, and its arguments. A name in capitals is a Redis
-- command.
-- Returns a line for each commit: '' if it was applied, the numbers of the operations whose check has failed, or '-' and an error.
--
-- The receipt stores the sequence number and the result of its last call. A retry after a lost reply therefore gets the same result, even
-- if others have written since, and an attempt that the network has delayed does nothing.
--
-- From server-ms.lua: server_ms.
local receipt, sequence = KEYS[1], tonumber(ARGV[1])

local last = sequence > 0 and redis.call('GET', receipt)
if last then
  local last_sequence, result = string.match(last, '^(%d+):(.*)$')
  if tonumber(last_sequence) >= sequence then
    -- WAIT covers only the writes of its own connection, so a retry must write too.
    redis.call('SET', receipt, last, 'PX', ARGV[2])
    return result
  end
end

--@include server-ms
local VERSION_LENGTH = 16
local KEY_TYPES = { XADD = 'stream', ZADD = 'zset', ZREM = 'zset', HSET = 'hash', HDEL = 'hash' }
-- A Lua function accepts fewer than 8,000 arguments.
local MAX_ARGUMENTS = 7990
local FIRST_COMMIT = 7
local last_record, last_list, last_lock, wake_prefix = tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5]), ARGV[6]

-- Commits of one call often use the same keys, so these variables keep the results of earlier reads.
local versions, holders, first_timers, allowed, checked_types = {}, {}, {}, {}, {}
local are_all_locks_free, now = false, nil
local wake_ups = { entries = {}, schedule = {} }

local function version_of(value)
  return string.sub(value or '', 1, VERSION_LENGTH)
end

-- Each function gets the first key of a condition. Further keys are positions in KEYS.
local conditions = {}

function conditions.holds(key, holder)
  holders[key] = holders[key] or redis.call('GET', key)
  return holders[key] == holder
end

function conditions.free(key, queue)
  return are_all_locks_free or redis.call('EXISTS', key, KEYS[queue]) == 0
end

-- Only a list of owners has a second version. See NameClaim.cs.
function conditions.unchanged(key, version, second_version)
  versions[key] = versions[key] or redis.call('GETRANGE', key, 0, VERSION_LENGTH - 1)
  return versions[key] == version or versions[key] == second_version
end

function conditions.persistent(key)
  return redis.call('PTTL', key) < 0
end

conditions['unchanged-field'] = function(key, field, version)
  return version_of(redis.call('HGET', key, field)) == version
end

-- The other two keys are the sets of archived marks. See MarkKey.cs.
conditions['unchanged-mark'] = function(key, even, odd, expected, hash)
  local version = redis.call('GETRANGE', key, 0, VERSION_LENGTH - 1)
  if version == '' and redis.call('SISMEMBER', KEYS[even], hash) == 1 then version = 'archived' end
  if version == '' and redis.call('SISMEMBER', KEYS[odd], hash) == 1 then version = 'archived' end
  return version == expected
end

local function may_run(...)
  return not redis.acl_check_cmd or redis.acl_check_cmd(...)
end

-- Returns nil if one command cannot read all the keys. Each condition then reads its own.
local function read_together(command, from, to)
  if to < from or to - from >= 2000 then return nil end
  if not may_run(command, unpack(KEYS, from, to)) then return nil end
  return redis.call(command, unpack(KEYS, from, to))
end

-- Reads the small records and the lists of owners of all commits with one command, and the locks with another.
local function prefetch()
  -- One ACL selector must allow all keys of a command, and the lists of events belong to another selector than the records.
  local values = read_together('MGET', 2, last_list) or read_together('MGET', 2, last_record) or {}
  for i, value in ipairs(values) do versions[KEYS[1 + i]] = version_of(value) end
  are_all_locks_free = read_together('EXISTS', last_list + 1, last_lock) == 0
end

-- Raises an error if the user may not run the command, or if its key has the wrong type.
local function require_allowed(command)
  local name, key = command[1], command[2]
  if allowed[key] == name then return end
  if not may_run(unpack(command)) then
    error({ err = 'NOPERM the user may not run ' .. name .. ' on ' .. key .. '. See docs/guides/security.md.' })
  end
  local kind = KEY_TYPES[name]
  if kind and checked_types[key] ~= kind then
    local actual = redis.call('TYPE', key).ok
    if actual ~= kind and actual ~= 'none' then error({ err = 'WRONGTYPE ' .. key .. ' is a ' .. actual .. ', not a ' .. kind }) end
  end
  checked_types[key] = kind
  allowed[key] = name
end

local function plan_due_time(key, timer, time, is_delay, stream)
  now = now or server_ms()
  local due = time + (is_delay == '1' and now or 0)
  local command = { 'ZADD', key, string.format('%.0f', due), timer }
  -- Unlike the read below, this names the key in its error.
  require_allowed(command)
  -- The consumers sleep until the first timer is due.
  first_timers[key] = first_timers[key] or tonumber(redis.call('ZRANGE', key, 0, 0, 'WITHSCORES')[2]) or math.huge
  if due < first_timers[key] then wake_ups.schedule[stream] = true end
  return command
end

-- Returns the command for a change.
local function plan_change(change)
  local name = change[1]
  if name == 'PUBLISH' then return change end
  if #change > MAX_ARGUMENTS then error({ err = 'ERR an event has too many fields' }) end
  local key = KEYS[change[2]]
  if name == 'due' then return plan_due_time(key, unpack(change, 3)) end
  if name == 'RENAME' then return { name, key, KEYS[change[3]] } end
  if name == 'timer' then return { 'HSET', key, change[3], cmsgpack.pack({ unpack(change, 4) }) } end
  if name == 'XADD' then wake_ups.entries[key] = true end
  change[2] = key
  return change
end

local function commit(encoded)
  local checks, changes = cmsgpack.unpack(encoded)
  local failed = {}
  for number, check in ipairs(checks) do
    if not conditions[check[1]](KEYS[check[2]], unpack(check, 3)) then failed[#failed + 1] = number end
  end
  if failed[1] then return table.concat(failed, ' ') end

  local commands = {}
  for i, change in ipairs(changes) do
    commands[i] = plan_change(change)
    require_allowed(commands[i])
  end

  for _, command in ipairs(commands) do
    redis.call(unpack(command))
    versions[command[2]] = command[1] == 'SET' and version_of(command[3]) or nil
  end
  return ''
end

if sequence > 0 then require_allowed({ 'SET', receipt, '' }) end
prefetch()
local results = {}
for at = FIRST_COMMIT, #ARGV do
  local is_ok, result = pcall(commit, ARGV[at])
  if not is_ok then result = '-' .. string.gsub(type(result) == 'table' and result.err or result, '\n', ' ') end
  results[#results + 1] = result
end

local result = table.concat(results, '\n')
if sequence > 0 then redis.call('SET', receipt, ARGV[1] .. ':' .. result, 'PX', ARGV[2]) end
-- Consumers also poll, so they still find the work if this user may not publish.
for message, streams in pairs(wake_ups) do
  for stream in pairs(streams) do redis.pcall('PUBLISH', wake_prefix .. stream, message) end
end
return result
