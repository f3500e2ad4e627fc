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

local types = { XADD = 'stream', ZADD = 'zset', ZREM = 'zset', HSET = 'hash', HDEL = 'hash' }
-- Commits of one call often use the same keys, so these tables keep the results of earlier checks.
local versions, holders, first_timers, allowed, checked_types = {}, {}, {}, {}, {}
local wake_ups, are_all_locks_free, now = {}, false, nil

local function check(command)
  local name, key = command[1], command[2]
  if allowed[key] == name then return command end
  if redis.acl_check_cmd and not redis.acl_check_cmd(unpack(command)) then
    error({ err = 'NOPERM the user may not run ' .. name .. ' on ' .. key .. '. See docs/guides/security.md.' })
  end
  local kind = types[name]
  if kind and checked_types[key] ~= kind then
    local actual = redis.call('TYPE', key).ok
    if actual ~= kind and actual ~= 'none' then error({ err = 'WRONGTYPE ' .. key .. ' is a ' .. actual .. ', not a ' .. kind }) end
  end
  checked_types[key] = kind
  allowed[key] = name
  return command
end

--@include server-ms

-- The number of keys of each check.
local checks = { holds = 1, unchanged = 1, ['unchanged-record'] = 1, ['unchanged-field'] = 1, ['unchanged-mark'] = 3, free = 2 }

-- Returns the keys of the small records, and those of the locks, that the commits of this call check.
local function list_checked_keys()
  local records, locks, first_key, start = {}, {}, 2, 3
  while start <= #ARGV do
    local next_key, at = first_key, start + 2
    while checks[ARGV[at]] do
      local name = ARGV[at]
      if name == 'unchanged-record' then
        records[#records + 1] = KEYS[next_key]
      elseif name == 'free' then
        locks[#locks + 1] = KEYS[next_key]
        locks[#locks + 1] = KEYS[next_key + 1]
      end
      next_key, at = next_key + checks[name], at + 2 + ARGV[at + 1]
    end
    first_key, start = first_key + ARGV[start], start + 2 + ARGV[start + 1]
  end
  return records, locks
end

-- Returns nil if one command cannot read all the keys. Each check then reads its own.
local function read_together(command, keys)
  if #keys == 0 or #keys > 2000 then return nil end
  if redis.acl_check_cmd and not redis.acl_check_cmd(command, unpack(keys)) then return nil end
  return redis.call(command, unpack(keys))
end

local function prefetch()
  local records, locks = list_checked_keys()
  for i, value in ipairs(read_together('MGET', records) or {}) do
    versions[records[i]] = string.sub(value or '', 1, 16)
  end
  are_all_locks_free = read_together('EXISTS', locks) == 0
end

-- Runs the operations from ARGV[at] to ARGV[last_argument]. Their keys start at KEYS[next_key].
local function commit(next_key, at, last_argument)
  local failed, commands, number = {}, {}, 0
  while at <= last_argument do
    local name, key, from = ARGV[at], KEYS[next_key], at + 2
    at, next_key, number = from + ARGV[at + 1], next_key + 1, number + 1
    if name == 'unchanged' or name == 'unchanged-record' then
      versions[key] = versions[key] or redis.call('GETRANGE', key, 0, 15)
      if versions[key] ~= ARGV[from] then failed[#failed + 1] = number end
    elseif name == 'unchanged-field' then
      if string.sub(redis.call('HGET', key, ARGV[from]) or '', 1, 16) ~= ARGV[from + 1] then failed[#failed + 1] = number end
    elseif name == 'unchanged-mark' then
      -- The next two keys are the sets of archived marks. See MarkKey.cs.
      local version, hash = redis.call('GETRANGE', key, 0, 15), ARGV[from + 1]
      for i = next_key, next_key + 1 do
        if version == '' and redis.call('SISMEMBER', KEYS[i], hash) == 1 then version = 'archived' end
      end
      if version ~= ARGV[from] then failed[#failed + 1] = number end
      next_key = next_key + 2
    elseif name == 'free' then
      -- The second key is the lock's queue.
      if not are_all_locks_free and redis.call('EXISTS', key, KEYS[next_key]) > 0 then failed[#failed + 1] = number end
      next_key = next_key + 1
    elseif name == 'holds' then
      holders[key] = holders[key] or redis.call('GET', key)
      if holders[key] ~= ARGV[from] then failed[#failed + 1] = number end
    elseif failed[1] then
      break
    elseif name == 'due' then
      local timer, time, is_delay, channel = unpack(ARGV, from, at - 1)
      now = now or server_ms()
      time = time + (is_delay == '1' and now or 0)
      commands[#commands + 1] = check({ 'ZADD', key, string.format('%.0f', time), timer })
      -- The consumers sleep until the first timer is due.
      first_timers[key] = first_timers[key] or tonumber(redis.call('ZRANGE', key, 0, 0, 'WITHSCORES')[2]) or math.huge
      if time < first_timers[key] then
        wake_ups['schedule ' .. channel] = { channel, 'schedule' }
      end
    elseif name == 'timer' then
      commands[#commands + 1] = check({ 'HSET', key, ARGV[from], cmsgpack.pack({ unpack(ARGV, from + 1, at - 1) }) })
    elseif name == 'wake' then
      wake_ups['entries ' .. ARGV[from]] = { ARGV[from], 'entries' }
      next_key = next_key - 1
    elseif name == 'PUBLISH' or name == 'SPUBLISH' then
      commands[#commands + 1] = check({ name, ARGV[from], ARGV[from + 1] })
      next_key = next_key - 1
    else
      commands[#commands + 1] = check({ name, key, unpack(ARGV, from, at - 1) })
    end
  end
  if failed[1] then return table.concat(failed, ' ') end
  for _, command in ipairs(commands) do
    redis.call(unpack(command))
    versions[command[2]] = command[1] == 'SET' and string.sub(command[3], 1, 16) or nil
  end
  return ''
end

if sequence > 0 then check({ 'SET', receipt, '' }) end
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
