-- Limits the work of one call of exchange.lua, so that it takes only a few milliseconds.
local function new_budget(requested_run_length)
  local budget = {}
  budget.MAX_EVENTS, budget.MAX_STEPS = 1000, 200
  local MAX_BYTES, LARGE_ENTRY, WEEK = 2097152, 20000, 604800000

  local events_left, bytes_left, steps_left = budget.MAX_EVENTS, MAX_BYTES, budget.MAX_STEPS
  local max_read = math.max(1, math.floor(MAX_BYTES / (redis.call('ZSCORE', largest, 'bytes') or 1)))
  local run_length = math.min(requested_run_length, max_read)

  function budget.max_read() return max_read end
  function budget.run_length() return run_length end
  function budget.has_bytes() return bytes_left > 0 end
  function budget.has_room() return events_left > 0 and bytes_left > 0 and steps_left > 0 end

  function budget.spend_step() steps_left = steps_left - 1 end
  function budget.spend_events(count) events_left = events_left - count end
  function budget.spend_bytes(count) bytes_left = bytes_left - count end
  function budget.reset_bytes() bytes_left = MAX_BYTES end

  -- Redis cannot limit the bytes of a read, so a large entry makes all consumers read fewer entries for a week.
  function budget.record_size(fields)
    local size = 0
    for i = 2, #fields, 2 do size = size + #fields[i] end
    bytes_left = bytes_left - size
    if size <= LARGE_ENTRY or size * max_read <= MAX_BYTES then return end
    max_read = math.max(1, math.floor(MAX_BYTES / size))
    run_length = math.min(run_length, max_read)
    redis.call('ZADD', largest, 'GT', size, 'bytes')
    redis.call('PEXPIRE', largest, WEEK)
  end

  return budget
end
