-- The new release.
bus:register("mailer")
bus:take_instead("orders.v2.Placed", "orders.v1.Placed")

bus:add_event_listener("orders.v2.Placed", function(event_type, key, correlation, data)
  bus:send("Mailed", "mail-" .. data.number, true, nil, { order = data.number, version = 2 })
end)
