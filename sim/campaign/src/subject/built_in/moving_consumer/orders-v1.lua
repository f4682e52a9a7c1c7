-- Version 1 of the public stream: an event for each order of a checkout, on a key for each shop.
bus:register("orders-v1")

bus:add_event_listener("CheckedOut", function(event_type, key, correlation, data)
  for _, order in ipairs(data.orders) do
    bus:send("orders.v1.Placed", "orders.v1/" .. key, true, nil, { order = order })
  end
end)
