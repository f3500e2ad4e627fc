-- Reserves either all of an order's items in one partition or none. KEYS: deadlines, then the product and the reservation for each line.
-- ARGV: order ID, time in ms until the deadline, then for each line the SKU, quantity, expected price or '', and fencing token. If the
-- token is 'own', the script itself holds the products' leases and reads the tokens from them. If the token is '', the script only checks
-- the stock. Returns the outcome and the price for each line. The outcome is taken, free (the items can be reserved), differs, ended,
-- unknown, repriced, short or stale.
local time = redis.call('TIME')
local deadline = string.format('%d', time[1] * 1000 + math.floor(time[2] / 1000) + ARGV[2])
local result, free = {}, {}
for i = 2, #KEYS, 2 do
  local sku, quantity, expected, token = unpack(ARGV, 2 * i - 1, 2 * i + 2)
  local on_hand, reserved, price, fence = unpack(redis.call('HMGET', KEYS[i], 'on_hand', 'reserved', 'price', 'fence'))
  local held, held_price, returned = unpack(redis.call('HMGET', KEYS[i + 1], 'quantity', 'price', 'returned'))
  local outcome = 'free'
  if returned then outcome = 'ended'
  elseif held then
    -- Writes the reservation again, because WAIT covers only writes, and the first attempt may not have reached any replica.
    redis.call('HSET', KEYS[i + 1], 'quantity', held)
    -- The order is still being placed, so its deadline starts again.
    redis.call('ZADD', KEYS[1], 'XX', deadline, ARGV[1] .. ':' .. sku)
    outcome, price = held == quantity and 'taken' or 'differs', held_price
  elseif not price then outcome = 'unknown'
  elseif expected ~= '' and expected ~= price then outcome = 'repriced'
  elseif on_hand - reserved < tonumber(quantity) then outcome = 'short'
  elseif token ~= '' then
    if token == 'own' then token = fencing_token(i / 2, time) end
    -- Performs the same check as fencing_accepts in fencing.lua, but with fewer commands.
    if tonumber(token) < tonumber(fence or '0') then outcome = 'stale' end
    free[#free + 1] = function()
      redis.call('HSET', KEYS[i], 'reserved', string.format('%d', reserved + quantity), 'fence', token)
      redis.call('HSET', KEYS[i + 1], 'quantity', quantity, 'price', price)
      redis.call('ZADD', KEYS[1], deadline, ARGV[1] .. ':' .. sku)
      result[i - 1] = 'taken'
    end
  end
  result[i - 1], result[i] = outcome, price
end
for i = 1, #result, 2 do
  if result[i] ~= 'taken' and result[i] ~= 'free' then return result end
end
for _, take in ipairs(free) do take() end
return result
