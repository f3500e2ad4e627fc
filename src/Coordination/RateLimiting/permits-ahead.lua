-- Instances can take extra permits for their later callers. They return unused permits within this time, in µs.
local ahead_lifetime = 1200000

-- Returns the number of extra permits that an instance can take: what it wants, but at most a tenth of the remaining permits. Close to the
-- limit, this is 0, so that each request goes to Redis.
local function permits_ahead(wanted, remaining) return math.min(wanted, math.floor(remaining / 10)) end

-- Returns the µs until all extra permits are used or returned. 'taken' is the time when an instance last took some.
local function until_returned(taken, now) return taken <= now and math.max(0, taken + ahead_lifetime - now) or 0 end
