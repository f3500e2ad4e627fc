-- Compares entry ids as text, because a sequence number can have more digits than a Lua number can store.
local function digits_before(a, b)
  if #a ~= #b then return #a < #b end
  return a < b
end
local function id_before(a, b)
  local a_ms, a_seq = string.match(a, '^(%d+)-(%d+)$')
  local b_ms, b_seq = string.match(b, '^(%d+)-(%d+)$')
  if a_ms ~= b_ms then return digits_before(a_ms, b_ms) end
  return digits_before(a_seq, b_seq)
end
-- Converts an array of alternating names and values, as returned by XINFO, to a table. Leaves out null values.
local function fields_of(list)
  local fields = {}
  for i = 1, #list, 2 do fields[list[i]] = list[i + 1] end
  return fields
end
