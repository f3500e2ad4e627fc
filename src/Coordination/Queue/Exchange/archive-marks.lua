-- Moves the marks of acknowledged events from their keys into a set. See MarkKey.cs.
--
-- Redis cannot expire the members of a set, so two sets take turns. Each gets the marks of one period, and expires just
-- before its next turn. A mark therefore stays for one to two periods.
local function archive_marks(mark_keys, archives, period, time)
  local MARGIN = 1000
  local hashes = {}
  for _, key in ipairs(mark_keys) do
    local mark = redis.call('GETDEL', key)
    if mark and string.find(mark, ' handled$') then
      hashes[#hashes + 1] = string.match(key, '[^:]+$')
    elseif mark then
      -- The mark of an IGiveUpHandler contains an entry id. Moving it into the set would lose that id.
      redis.call('SET', key, mark, 'PX', period)
    end
  end
  if not hashes[1] then return end

  local turn_length = period + MARGIN
  local turn = math.floor(time / turn_length)
  local archive = archives[turn % 2 + 1]
  redis.call('SADD', archive, unpack(hashes))
  redis.call('PEXPIREAT', archive, string.format('%.0f', (turn + 2) * turn_length - MARGIN))
end
