-- Limits the bytes that a script reads and returns for an operator.
local bytes_read = 0
local function has_room() return bytes_read < 131072 end
-- Takes and returns alternating names and values. Unless keeps_all is '1', a value beyond the first 32 KB of an event is replaced by its
-- size, and the field is_partial is added. Short values stay, because they may be ids. Also returns the size of all original values.
local function omit_large_values(fields, keeps_all)
  local total, kept, is_partial = 0, 0, false
  for i = 2, #fields, 2 do
    local size = #fields[i]
    total = total + size
    if keeps_all ~= '1' and size > 512 and kept + size > 32768 then
      fields[i] = '(' .. size .. ' bytes)'
      is_partial = true
    else
      kept = kept + size
    end
  end
  if is_partial then
    fields[#fields + 1] = 'is_partial'
    fields[#fields + 1] = '1'
  end
  bytes_read = bytes_read + total
  return fields, total
end
