-- Runs one action on a witness. The epochs work like the ballots of Paxos: 'promise' is its first phase, and 'lease' is its second.
-- KEYS: lease, record ('REGION EPOCH STAMP'), highest promised epoch, when the witness was first found empty (µs), latest
-- expiry time of any write permit in ms by the clock of its primary.
-- ARGV: action, record, TTL of the lease in ms, epoch to promise, and the caller's region for 'promise' or the time of KEYS[4] for 'admit',
-- and an expiry time for KEYS[5].
-- Returns {1 if the action was accepted, record, promised epoch, lease holder, expiry time}, or {0, false, time of KEYS[4], its age in
-- ms} if the witness is empty.
local action, proposed, ttl, promise = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
local record, promised, holder, expiry = unpack(redis.call('MGET', KEYS[2], KEYS[3], KEYS[1], KEYS[5]))
local region = string.match(proposed, '^%S+')

-- An empty witness may have forgotten a promise or a promotion, so it does not vote. The time identifies this loss of data. Without it, a
-- delayed 'admit' could store a record from before a second loss.
if not record then
  local time = redis.call('TIME')
  local now = time[1] .. string.format('%06d', time[2])
  local since = redis.call('SET', KEYS[4], now, 'NX', 'GET') or now
  if action ~= 'admit' or since ~= ARGV[5] then return { 0, false, since, math.floor((now - since) / 1000) } end
  redis.call('DEL', KEYS[4])
  redis.call('MSET', KEYS[2], proposed, KEYS[3], promise, KEYS[5], ARGV[6])
  redis.call('SET', KEYS[1], region, 'PX', ttl)
  return { 1, proposed, promise, region, ARGV[6] }
end

if action == 'expiry' then
  if tonumber(ARGV[6]) > tonumber(expiry or 0) then redis.call('SET', KEYS[5], ARGV[6]) end
  return { 1, record, promised, holder, expiry }
end

-- Compares records by their epoch, then by the epoch and time of their stamp.
local function is_newer(one, other)
  local pattern = '^%S+ (%d+) %S+ (%d+) (%d+)'
  local left, right = { string.match(one, pattern) }, { string.match(other, pattern) }
  for i = 1, 3 do
    if left[i] ~= right[i] then return tonumber(left[i]) > tonumber(right[i]) end
  end
  return false
end

local accepted = action == 'read' or action == 'copy'
if action == 'promise' then
  -- Here, the proposed record is the one that the caller has based its decision on.
  accepted = (not holder or holder == ARGV[5]) and tonumber(promise) > tonumber(promised) and not is_newer(record, proposed)
elseif action == 'lease' or action == 'hand-over' then
  accepted = (not holder or holder == region or action == 'hand-over') and tonumber(promise) >= tonumber(promised)
  if accepted then redis.call('SET', KEYS[1], region, 'PX', ttl) end
end
if accepted and action ~= 'read' then
  if tonumber(promise) > tonumber(promised) then redis.call('SET', KEYS[3], promise) end
  if action ~= 'promise' and is_newer(proposed, record) then redis.call('SET', KEYS[2], proposed) end
end
return { accepted and 1 or 0, record, promised, holder, expiry }
