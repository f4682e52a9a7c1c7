-- Version 2 has other fields, and a key for each order.
bus:register("orders-v2")

bus:add_event_listener("CheckedOut", function(event_type, key, correlation, data)
  for _, order in ipairs(data.orders) do
    bus:send("orders.v2.Placed", "orders.v2/" .. order, true, nil, { number = order, shop = key })
  end
end)
