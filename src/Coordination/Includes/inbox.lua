-- Runs effect(keys, args) once for each event; see Inbox. The effect returns its result and, optionally, false to discard the resulting
-- events. If the effect itself can detect a second delivery, pass false for 'remember'. The inbox then does not record the event.
-- KEYS: stream of the event, record of the event, stream of each resulting event, keys of the effect.
-- ARGV: group, entry id, event id ('' if the event is durable), ms to keep the record, number of resulting events. Then, for each resulting
-- event: a count n, followed by n alternating field names and values. The arguments of the effect come last.
-- Returns {1, result of the effect}, or {0, false} if the effect had already run.
--@include event-entry
-- Returns the values of a list from a position to the end. unpack is much faster than a loop, but fails with 8,000 values or more.
local function values_from(list, from)
  if #list - from < 4000 then return { unpack(list, from) } end
  local values = {}
  for i = from, #list do values[#values + 1] = list[i] end
  return values
end
local function inbox(effect, remember)
  -- For each resulting event, the position in ARGV at which its fields start.
  local events, at = {}, 6
  for i = 1, tonumber(ARGV[5]) do
    events[i] = at + 1
    at = at + 1 + ARGV[at]
  end
  local keys, args = values_from(KEYS, 3 + #events), values_from(ARGV, at)

  local first, result = 0, false
  if remember == false or redis.call('EXISTS', KEYS[2]) == 0 then
    first = 1
    local append
    result, append = effect(keys, args)
    if append ~= false then
      -- unpack is safe here, because the library writes at most about 500 fields per entry.
      for i, from in ipairs(events) do
        redis.call('XADD', KEYS[2 + i], '*', unpack(ARGV, from, from + ARGV[from - 1] - 1))
      end
    end
    -- Write the record last. If the effect fails, the event must be delivered again.
    if remember ~= false then redis.call('SET', KEYS[2], ARGV[2], 'PX', ARGV[4]) end
  end
  if may_acknowledge(KEYS[1], ARGV[2], ARGV[3]) then redis.call('XACK', KEYS[1], ARGV[1], ARGV[2]) end
  return { first, result }
end
