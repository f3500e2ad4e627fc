-- Prepares a backup for a restore, on a temporary server that has loaded it. No KEYS or ARGV. Returns one line for each consumer group,
-- schedule and job that has work to do. The services may have done this work after the backup, and then repeat it.
local time = redis.call('TIME')
local now = time[1] .. string.format('%03d', math.floor(time[2] / 1000))
local lines = {}

local function each_key(pattern, kind, action)
  local cursor = '0'
  repeat
    local page = redis.call('SCAN', cursor, 'MATCH', pattern, 'COUNT', 1000, 'TYPE', kind)
    cursor = page[1]
    for _, key in ipairs(page[2]) do action(key) end
  until cursor == '0'
end

-- Counts the entries, because the lag that Redis reports can be unknown or wrong.
local function count_after(stream, id)
  local count = 0
  repeat
    local entries = redis.call('XRANGE', stream, '(' .. id, '+', 'COUNT', 100)
    count = count + #entries
    id = #entries > 0 and entries[#entries][1]
  until not id
  return count
end

-- Returns the name of the job that a stream belongs to, or nil.
local function job_of(stream)
  return string.match(stream, '^recurring%-job%-queue:([^:]+)')
end

each_key('*', 'stream', function(stream)
  for _, reply in ipairs(redis.call('XINFO', 'GROUPS', stream)) do
    local group = {}
    for i = 1, #reply, 2 do group[reply[i]] = reply[i + 1] end
    local count = group['pending'] + count_after(stream, group['last-delivered-id'])
    local owner = job_of(stream) and 'job ' .. job_of(stream) or 'group ' .. group['name'] .. ' of ' .. stream
    if count > 0 then lines[#lines + 1] = owner .. ', unfinished events: ' .. count end
  end
end)

each_key('*:schedule', 'zset', function(schedule)
  local count = redis.call('ZCOUNT', schedule, '-inf', now)
  local stream = string.sub(schedule, 1, -10)
  if job_of(stream) then
    for _, argument in ipairs(redis.call('ZRANGE', schedule, '-inf', now, 'BYSCORE')) do
      lines[#lines + 1] = 'job ' .. job_of(stream) .. (argument == '' and '' or ':' .. argument) .. ' is due'
    end
  elseif count > 0 then
    lines[#lines + 1] = 'all groups of ' .. stream .. ', scheduled events that are due: ' .. count
  end
end)

-- The write permits of the regions and the reports of the instances describe a deployment that no longer exists.
for _, pattern in ipairs({ 'redis:region', 'redis:region:*', 'redis:{instances}', 'redis:{instances}:*' }) do
  for _, key in ipairs(redis.call('KEYS', pattern)) do redis.call('DEL', key) end
end

-- Jobs and consumer groups wait while this key exists.
redis.call('SET', 'redis:restored', 1)

table.sort(lines)
return lines
