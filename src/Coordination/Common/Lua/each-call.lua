-- Runs the calls that a ScriptGroup has combined. run(k, a) receives the number of keys and arguments before those of its call. A call
-- that raises an error gets the reply {'failed', error}, so that the other calls neither fail nor run twice.
local function each_call(keys_per_call, run)
  local count = #KEYS / keys_per_call
  if count == 1 then return run(0, 0) end
  local replies = {}
  for i = 1, count do
    local is_ok, reply = pcall(run, (i - 1) * keys_per_call, (i - 1) * #ARGV / count)
    replies[i] = is_ok and reply or { 'failed', type(reply) == 'table' and reply.err or reply }
  end
  return replies
end
