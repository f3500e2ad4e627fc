-- Writes a position that shows how new the data is. The primary runs this script five times a second. The position is an ordinary write,
-- so Redis replicates it and adds it to each append-only file in sequence with the other writes.
-- Replication offsets cannot be used for this, because a restart resets them.
--
-- KEYS[1]  the key that stores the position, as "TERM MILLISECONDS PRIMARY". The term increases whenever the primary changes.
--          Data is newer if it has a higher term, or the same term and a later time.
-- ARGV[1]  the address of this server
-- ARGV[2]  optional: start a new term even if this server was also the previous primary
if not redis.call('INFO', 'replication'):find('role:master', 1, true) then
    return
end
local term, time, primary = (redis.call('GET', KEYS[1]) or '0 0 none'):match('(%d+) (%d+) (.+)')
local clock = redis.call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
if primary ~= ARGV[1] or ARGV[2] then
    -- The new term is at least the current time, so a restored backup counts as newer than the data that it replaced.
    term, time = math.max(term + 1, now), 0
end
-- If the memory is full, Redis accepts SET only from a script that has already written something.
redis.call('DEL', KEYS[1])
redis.call('SET', KEYS[1], string.format('%d %d %s', term, math.max(time + 1, now), ARGV[1]))
