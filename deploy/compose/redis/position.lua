-- Writes a position that shows how new the data is. The primary runs this script five times a second. The position is an ordinary write,
-- so Redis replicates it and adds it to each append-only file in sequence with the other writes.
-- Replication offsets cannot be used for this, because a restart resets them.
--
-- KEYS[1]  the key that stores the position, as "TERM MILLISECONDS PRIMARY". The term increases whenever the primary changes.
--          Data is newer if it has a higher term, or the same term and a later time.
-- KEYS[2]  a hash with the last time of each term at which a replica was in sync. Only then can the shop have acknowledged a write.
--          The field 'first' identifies the data set, and 'promoted' is the last term that an operator has started; see covers.lua.
-- ARGV[1]  the address of this server
-- ARGV[2]  optional: start a new term even if this server was also the previous primary. 'promoted' if an operator has decided this.
local replication = redis.call('INFO', 'replication')
if not replication:find('role:master', 1, true) then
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
term, time = string.format('%d', term), string.format('%d', math.max(time + 1, now))
redis.call('SET', KEYS[1], term .. ' ' .. time .. ' ' .. ARGV[1])
redis.call('HSETNX', KEYS[2], 'first', term)
if ARGV[2] == 'promoted' then redis.call('HSET', KEYS[2], 'promoted', term) end
if replication:find('state=online,offset=[1-9]%d*,lag=[01]%s') then redis.call('HSET', KEYS[2], term, time) end
