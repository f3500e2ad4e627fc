-- Commits transactions: either all operations take effect, or none. Redis does not undo half a script, so every check precedes the first
-- write, including the checks of key types and permissions.
-- KEYS: the receipt, then the keys of the operations.
-- ARGV: the commit's sequence number (0 if it needs no receipt), ms to keep the receipt, then for each operation its name, the position of
-- its key in KEYS, the number of its arguments, and these arguments. An operation in capitals is a Redis command.
-- Returns '', or the numbers of the operations whose check has failed, separated by spaces.
--
-- The receipt stores the sequence number and the result of its last commit. A retry after a lost reply therefore gets the same result, even
-- if others have written since, and an attempt that the network has delayed does nothing.
local receipt, sequence = KEYS[1], tonumber(ARGV[1])

local function keep_receipt(text, has_written)
  -- When memory is full, Redis accepts SET only after another write.
  if not has_written then redis.call('DEL', receipt) end
  redis.call('SET', receipt, text, 'PX', ARGV[2])
end

local last = sequence > 0 and redis.call('GET', receipt)
if last then
  local last_sequence, result = string.match(last, '^(%d+):(.*)$')
  if tonumber(last_sequence) >= sequence then
    -- WAIT covers only the writes of its own connection, so a retry must write too.
    keep_receipt(last, false)
    return result
  end
end

local types = { XADD = 'stream', ZADD = 'zset', ZREM = 'zset', HSET = 'hash', HDEL = 'hash' }
local failed, writes, messages, wake_ups, typed = {}, {}, {}, {}, {}

local function check_permission(command)
  if redis.acl_check_cmd and not redis.acl_check_cmd(unpack(command)) then
    error({ err = 'NOPERM the user may not run ' .. command[1] .. ' on ' .. command[2] })
  end
end

local function plan(command)
  local kind, key = types[command[1]], command[2]
  if kind and not typed[key] then
    local actual = redis.call('TYPE', key).ok
    if actual ~= kind and actual ~= 'none' then error({ err = 'WRONGTYPE ' .. key .. ' is a ' .. actual .. ', not a ' .. kind }) end
    typed[key] = true
  end
  check_permission(command)
  writes[#writes + 1] = command
end

local at, number = 3, 0
while at <= #ARGV do
  local name, key, from = ARGV[at], KEYS[tonumber(ARGV[at + 1])], at + 3
  at, number = from + ARGV[at + 2], number + 1
  if name == 'unchanged' then
    if redis.call('GETRANGE', key, 0, 15) ~= ARGV[from] then failed[#failed + 1] = number end
  elseif name == 'unchanged-field' then
    if string.sub(redis.call('HGET', key, ARGV[from]) or '', 1, 16) ~= ARGV[from + 1] then failed[#failed + 1] = number end
  elseif name == 'free' then
    if redis.call('EXISTS', key) == 1 then failed[#failed + 1] = number end
  elseif name == 'holds' then
    --@include is-holder
    if not is_holder(key, ARGV[from]) then failed[#failed + 1] = number end
  elseif failed[1] then
    break
  elseif name == 'due' then
    --@include server-ms
    local timer, time, is_delay, channel = unpack(ARGV, from, at - 1)
    time = time + (is_delay == '1' and server_ms() or 0)
    plan({ 'ZADD', key, string.format('%.0f', time), timer })
    -- The consumers sleep until the first timer is due.
    if time < tonumber(redis.call('ZRANGE', key, 0, 0, 'WITHSCORES')[2] or math.huge) then
      wake_ups['schedule ' .. channel] = { channel, 'schedule' }
    end
  elseif name == 'wake' then
    wake_ups['entries ' .. ARGV[from]] = { ARGV[from], 'entries' }
  elseif name == 'timer' then
    plan({ 'HSET', key, ARGV[from], cmsgpack.pack({ unpack(ARGV, from + 1, at - 1) }) })
  elseif key then
    plan({ name, key, unpack(ARGV, from, at - 1) })
  else
    messages[#messages + 1] = { name, ARGV[from], ARGV[from + 1] }
    check_permission(messages[#messages])
  end
end

local result = table.concat(failed, ' ')
if sequence > 0 then
  check_permission({ 'SET', receipt, '' })
  for _, command in ipairs(writes) do redis.call(unpack(command)) end
  keep_receipt(ARGV[1] .. ':' .. result, writes[1])
  -- Messages come last, because Redis can still refuse the first write, for example when it is full.
  for _, message in ipairs(messages) do redis.call(unpack(message)) end
  -- Consumers also poll, so a missing permission only delays them.
  for _, wake_up in pairs(wake_ups) do redis.pcall('PUBLISH', unpack(wake_up)) end
end
return result
