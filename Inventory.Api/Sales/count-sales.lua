-- Counts the items of placed orders as sold, and removes them from the stock.
-- KEYS for each order line: product, reservation, deadlines.
-- ARGV for each order line: quantity, time in ms to keep the reservation, its member in the sorted set of deadlines.
local stock, sold, members = {}, {}, {}
-- Reads all products before the first write, so that a corrupt product cannot leave other sales half counted.
for i = 1, #KEYS, 3 do
  if not stock[KEYS[i]] then
    local fields = redis.call('HMGET', KEYS[i], 'on_hand', 'reserved', 'sold')
    for f = 1, 3 do fields[f] = assert(tonumber(fields[f] or 0), 'The stock of a product is not a number.') end
    stock[KEYS[i]] = fields
  end
end
for i = 1, #KEYS, 3 do
  local product, reservation, deadlines = unpack(KEYS, i, i + 2)
  local quantity, retention, member = unpack(ARGV, i, i + 2)
  -- A reservation has an expiry only after its items were sold or returned. NX therefore counts each line at most once.
  if redis.call('PEXPIRE', reservation, retention, 'NX') == 1 then
    sold[product] = (sold[product] or 0) + quantity
  else
    -- A repeated call must also write, because WAIT covers only writes.
    redis.call('PEXPIRE', reservation, retention)
  end
  members[deadlines] = members[deadlines] or {}
  table.insert(members[deadlines], member)
end
for product, quantity in pairs(sold) do
  local on_hand, reserved, sold_before = unpack(stock[product])
  redis.call('HSET', product, 'on_hand', string.format('%d', on_hand - quantity), 'reserved', string.format('%d', reserved - quantity),
    'sold', string.format('%d', sold_before + quantity))
end
for deadlines, finished in pairs(members) do redis.call('ZREM', deadlines, unpack(finished)) end
