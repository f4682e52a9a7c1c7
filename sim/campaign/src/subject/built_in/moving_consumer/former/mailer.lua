-- The old release.
bus:register("mailer")

bus:add_event_listener("orders.v1.Placed", function(event_type, key, correlation, data)
  bus:send("Mailed", "mail-" .. data.order, true, nil, { order = data.order, version = 1 })
end)
