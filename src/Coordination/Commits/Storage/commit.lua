#!lua
-- Commits transactions, one after another. Either all operations of a commit take effect, or none. Redis does not undo half a script, so
-- every check of a commit precedes its first write, including the checks of key types and permissions.
-- KEYS: the receipt, then the keys of the operations, in order.
-- ARGV: the call's sequence number (0 if it needs no receipt), and ms to keep the receipt. Then for each commit, the number of its keys,
-- the number of its arguments, and for each operation its name, the number of its arguments, and these arguments. An operation in
-- capitals is a Redis command.
-- Returns a line for each commit: '' if it was applied, the numbers of the operations whose check has failed, or '-' and an error.
--
-- The receipt stores the sequence number and the result of its last call. A retry after a lost reply therefore gets the same result, even
-- if others have written since, and an attempt that the network has delayed does nothing.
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
-- All other operations have one key.
local KEY_COUNTS = { ['unchanged-mark'] = 3, free = 2, wake = 0, PUBLISH = 0 }

-- Commits of one call often use the same keys, so these variables keep the results of earlier reads.
local versions, holders, first_timers, allowed, checked_types = {}, {}, {}, {}, {}
local are_all_locks_free, now = false, nil
local wake_ups = {}

local function version_of(value)
  return string.sub(value or '', 1, VERSION_LENGTH)
end

-- An operation has its keys from KEYS[k] on, and its name in ARGV[at]. Returns both positions for the next operation.
local function advance(k, at)
  return k + (KEY_COUNTS[ARGV[at]] or 1), at + 2 + ARGV[at + 1]
end

-- The conditions come first in a commit. In these functions, KEYS[k] is a condition's first key, and ARGV[from] its first argument.
local conditions = {}

function conditions.holds(k, from)
  local key = KEYS[k]
  holders[key] = holders[key] or redis.call('GET', key)
  return holders[key] == ARGV[from]
end

-- The second key is the lock's queue.
function conditions.free(k)
  return are_all_locks_free or redis.call('EXISTS', KEYS[k], KEYS[k + 1]) == 0
end

function conditions.unchanged(k, from)
  local key = KEYS[k]
  versions[key] = versions[key] or redis.call('GETRANGE', key, 0, VERSION_LENGTH - 1)
  return versions[key] == ARGV[from]
end

-- The value of this key is small, so prefetch() may read it.
conditions['unchanged-record'] = conditions.unchanged

conditions['unchanged-field'] = function(k, from)
  return version_of(redis.call('HGET', KEYS[k], ARGV[from])) == ARGV[from + 1]
end

-- The other two keys are the sets of archived marks. See MarkKey.cs.
conditions['unchanged-mark'] = function(k, from)
  local version, hash = redis.call('GETRANGE', KEYS[k], 0, VERSION_LENGTH - 1), ARGV[from + 1]
  for archive = k + 1, k + 2 do
    if version == '' and redis.call('SISMEMBER', KEYS[archive], hash) == 1 then version = 'archived' end
  end
  return version == ARGV[from]
end

-- Returns nil if one command cannot read all the keys. Each condition then reads its own.
local function read_together(command, keys)
  if #keys == 0 or #keys > 2000 then return nil end
  if redis.acl_check_cmd and not redis.acl_check_cmd(command, unpack(keys)) then return nil end
  return redis.call(command, unpack(keys))
end

-- Reads the small records and the locks of all commits, with one command for each kind.
local function prefetch()
  local records, locks, first_key, start = {}, {}, 2, 3
  while start <= #ARGV do
    local k, at = first_key, start + 2
    while conditions[ARGV[at]] do
      if ARGV[at] == 'unchanged-record' then
        records[#records + 1] = KEYS[k]
      elseif ARGV[at] == 'free' then
        locks[#locks + 1] = KEYS[k]
        locks[#locks + 1] = KEYS[k + 1]
      end
      k, at = advance(k, at)
    end
    first_key, start = first_key + ARGV[start], start + 2 + ARGV[start + 1]
  end
  for i, value in ipairs(read_together('MGET', records) or {}) do versions[records[i]] = version_of(value) end
  are_all_locks_free = read_together('EXISTS', locks) == 0
end

-- Raises an error if the user may not run the command, or if its key has the wrong type.
local function require_allowed(command)
  local name, key = command[1], command[2]
  if allowed[key] == name then return end
  if redis.acl_check_cmd and not redis.acl_check_cmd(unpack(command)) then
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

local function plan_due_time(key, timer, time, is_delay, channel)
  now = now or server_ms()
  local due = time + (is_delay == '1' and now or 0)
  local command = { 'ZADD', key, string.format('%.0f', due), timer }
  -- Unlike the read below, this names the key in its error.
  require_allowed(command)
  -- The consumers sleep until the first timer is due.
  first_timers[key] = first_timers[key] or tonumber(redis.call('ZRANGE', key, 0, 0, 'WITHSCORES')[2]) or math.huge
  if due < first_timers[key] then wake_ups['schedule ' .. channel] = { channel, 'schedule' } end
  return command
end

-- Returns the command for a change whose arguments are ARGV[from] to ARGV[to], or nil if it only wakes consumers.
local function plan_change(name, key, from, to)
  if name == 'due' then return plan_due_time(key, unpack(ARGV, from, to)) end
  if name == 'timer' then return { 'HSET', key, ARGV[from], cmsgpack.pack({ unpack(ARGV, from + 1, to) }) } end
  if name == 'PUBLISH' then return { name, ARGV[from], ARGV[to] } end
  if name ~= 'wake' then return { name, key, unpack(ARGV, from, to) } end
  wake_ups['entries ' .. ARGV[from]] = { ARGV[from], 'entries' }
  return nil
end

-- Runs the operations from ARGV[at] to ARGV[last_argument]. Their keys start at KEYS[k].
local function commit(k, at, last_argument)
  local failed, number = {}, 0
  while conditions[ARGV[at]] do
    number = number + 1
    if not conditions[ARGV[at]](k, at + 2) then failed[#failed + 1] = number end
    k, at = advance(k, at)
  end
  if failed[1] then return table.concat(failed, ' ') end

  local commands = {}
  while at <= last_argument do
    local name, key, from = ARGV[at], KEYS[k], at + 2
    k, at = advance(k, at)
    commands[#commands + 1] = plan_change(name, key, from, at - 1)
  end
  for _, command in ipairs(commands) do require_allowed(command) end

  for _, command in ipairs(commands) do
    redis.call(unpack(command))
    versions[command[2]] = command[1] == 'SET' and version_of(command[3]) or nil
  end
  return ''
end

if sequence > 0 then require_allowed({ 'SET', receipt, '' }) end
prefetch()
local results, next_key, at = {}, 2, 3
while at <= #ARGV do
  local last_argument = at + 1 + ARGV[at + 1]
  local is_ok, result = pcall(commit, next_key, at + 2, last_argument)
  if not is_ok then result = '-' .. string.gsub(type(result) == 'table' and result.err or result, '\n', ' ') end
  results[#results + 1] = result
  next_key, at = next_key + ARGV[at], last_argument + 1
end

local result = table.concat(results, '\n')
if sequence > 0 then redis.call('SET', receipt, ARGV[1] .. ':' .. result, 'PX', ARGV[2]) end
-- Consumers also poll, so they still find the work if this user may not publish.
for _, wake_up in pairs(wake_ups) do redis.pcall('PUBLISH', unpack(wake_up)) end
return result
