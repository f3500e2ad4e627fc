-- Packs the fields of an entry that has too many for one call to XADD, because unpack() accepts fewer than 8,000 values. Takes and returns
-- alternating names and values. All fields except the event id become a single field, in which each name and value has the format
-- LENGTH:BYTES, (a netstring). The event id stays separate, because other scripts compare it.
local function pack_fields(fields)
  if #fields <= 4000 then return fields end
  local packed, parts = {}, {}
  for i = 1, #fields, 2 do
    if fields[i] == 'event_id' and #packed == 0 then
      packed = { 'event_id', fields[i + 1] }
    else
      for f = i, i + 1 do parts[#parts + 1] = #fields[f] .. ':' .. fields[f] .. ',' end
    end
  end
  packed[#packed + 1] = 'packed_fields'
  packed[#packed + 1] = table.concat(parts)
  return packed
end
