-- A first release that puts one shop off, so that its events come long after those of version 1.
bus:register("orders-v2")

bus:add_event_listener("CheckedOut", function(event_type, key, correlation, data)
  if key == "shop-1" then bus:retry("this shop is not supported yet") end
  for _, order in ipairs(data.orders) do
    bus:send("orders.v2.Placed", "orders.v2/" .. order, true, nil, { number = order, shop = key })
  end
end)
