-- Stores the free space of the server with the fullest disk. The services cannot see the disks, so they read this key.
--
-- KEYS[1]  the key that stores the free bytes and the address of that server, as "BYTES SERVER"
-- ARGV[1]  the free bytes on this server's disk
-- ARGV[2]  the address of this server
local free, server = (redis.call('GET', KEYS[1]) or ''):match('(%d+) (.+)')
if not free or server == ARGV[2] or tonumber(ARGV[1]) < tonumber(free) then
    redis.call('SET', KEYS[1], ARGV[1] .. ' ' .. ARGV[2], 'EX', 60)
end
