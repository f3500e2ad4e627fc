-- Grants, renews or closes a region's write permit, and writes a new stamp; see RegionStamp.
-- KEYS: permit, stamp, last stamp of the previously active region, permit that is being handed over.
-- ARGV: 'REGION EPOCH', run id of the server that the caller has checked, and 'until' with the expiry time in ms by the clock of this
-- server, or 'close' with the permit of the successor.
-- The expiry time is absolute. If a frozen server runs this command late, it cannot extend an expired permit.
-- Returns the server's stamp.
local permit, run_id, is_closing = ARGV[1], ARGV[2], ARGV[3] == 'close'
local info = redis.call('INFO', 'server', 'replication')
if string.match(info, '\nrun_id:(%x+)') ~= run_id then
  return redis.error_reply('ERR The server has restarted since its data was checked.')
end

local region, epoch = string.match(permit, '^(%S+) (%d+)')
local last = redis.call('GET', KEYS[2]) or '- 0 0 - -'
local last_region, last_epoch, last_time = string.match(last, '^(%S+) (%d+) (%d+)')
if tonumber(last_epoch) > tonumber(epoch) then return last end
-- Only a higher epoch opens a closed region, because the hand-over of this epoch can reach the witnesses at any later time.
if last_epoch == epoch and string.find(last, ' closed$') then return last end
if not is_closing and redis.call('GET', KEYS[4]) == permit then return last end

local time = redis.call('TIME')
time = time[1] * 1000000 + time[2]
if last_region == region then
  time = math.max(time, last_time + 1)
elseif last_epoch ~= '0' then
  redis.call('SET', KEYS[3], last)
end
local stamp = string.format('%s %.0f %s %s', permit, time, run_id, string.match(info, '\nmaster_replid:(%x+)'))
if is_closing then
  stamp = stamp .. ' closed'
  -- The key stays, so that services can still confirm the writes that came before.
  redis.call('SET', KEYS[1], permit .. ' ' .. ARGV[4], 'XX', 'KEEPTTL')
else
  redis.call('SET', KEYS[1], permit, 'PXAT', ARGV[4])
end
redis.call('SET', KEYS[2], stamp)
return stamp
