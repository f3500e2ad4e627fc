-- Returns 'yes' if this server has all acknowledged writes of another server, or if an operator has given them up. Otherwise, 'no'.
--
-- KEYS[1]  the hash of terms that position.lua writes
-- ARGV     the fields and values of this hash on the other server

-- A primary that is cut off regards its replicas as in sync for up to two more seconds. It cannot acknowledge a write in this time.
local tolerance = 2500
local promoted = tonumber(redis.call('HGET', KEYS[1], 'promoted') or 0)
for i = 1, #ARGV, 2 do
    local term = tonumber(ARGV[i])
    if term and term >= promoted and ARGV[i + 1] - (redis.call('HGET', KEYS[1], ARGV[i]) or 0) > tolerance then
        return 'no'
    end
end
return 'yes'
