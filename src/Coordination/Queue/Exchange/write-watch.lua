-- Returns a replacement for the table 'redis'. Its field is_unchanged is true until it runs a command that can write.
local function new_write_watch()
  local READS = {
    EXISTS = true, HGET = true, HGETALL = true, HKEYS = true, HMGET = true, TIME = true, XINFO = true, XPENDING = true,
    XRANGE = true, ZCARD = true, ZLEXCOUNT = true, ZRANGE = true, ZSCORE = true,
  }
  local watch = { is_unchanged = true, acl_check_cmd = redis.acl_check_cmd, error_reply = redis.error_reply }

  local function watched(run)
    return function(command, ...)
      if not READS[command] then watch.is_unchanged = false end
      return run(command, ...)
    end
  end

  watch.call = watched(redis.call)
  watch.pcall = watched(redis.pcall)
  return watch
end
