#!lua flags=allow-oom
-- KEYS: the reports of one Redis user's instances, and the set of all users with reports.
-- ARGV: the instance's id (32 characters, then the name of its service), its report, the ms after which an instance
-- without a new report counts as stopped, the user, 1 if the instance has stored a report before, and 1 if its last
-- report has failed. Returns nothing.
--@include server-ms
local now = server_ms()
local function is_outdated(value) return now - (string.match(value, '^%d+') or 0) > tonumber(ARGV[3]) end

-- Returns true if there were reports, and all of them were outdated.
local function delete_outdated_reports()
  local reports = redis.call('HGETALL', KEYS[1])
  local was_silent = #reports > 0
  for i = 1, #reports, 2 do
    if not is_outdated(reports[i + 1]) then
      was_silent = false
    elseif string.sub(reports[i], 33) == string.sub(ARGV[1], 33) then
      redis.call('HDEL', KEYS[1], reports[i])
    end
  end
  return was_silent
end

local previous = redis.call('HGET', KEYS[1], ARGV[1])
local was_interrupted = ARGV[6] == '1'
if previous then
  was_interrupted = was_interrupted or is_outdated(previous)
else
  -- Only a new instance makes the hash grow, so only its first report deletes the service's outdated reports. A service
  -- that has stopped keeps its last reports.
  local was_silent = delete_outdated_reports()
  was_interrupted = was_interrupted or was_silent or ARGV[5] == '1'
end

-- After an interruption, other instances may not have reported yet. To show that, each report of the next ARGV[3] ms
-- also has the time at which this instance resumed.
local times = string.format('%.0f', now)
local resumed_at = was_interrupted and times or string.match(previous or '', '^%d+,(%d+)')
if resumed_at and not is_outdated(resumed_at) then times = times .. ',' .. resumed_at end
redis.call('SADD', KEYS[2], ARGV[4])
redis.call('HSET', KEYS[1], ARGV[1], times .. ' ' .. ARGV[2])
