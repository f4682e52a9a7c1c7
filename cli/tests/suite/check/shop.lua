-- dacapo: today
-- Some orders are lost, and some end twice.
bus:register("shop")
bus:outside("pay", { key_lifetime = 86400 })
bus:add_event_listener("Placed", function(_, key, _, data)
  if data.fate == "lost" then return end
  bus:call("pay", key, { method = "POST", path = "/charges", json = { amount = data.amount }, answer = "Charged" })
  if data.fate == "twice" then bus:send("Cancelled", key, true, nil, {}) end
end)
bus:add_event_listener("Charged", function(_, key) bus:send("Shipped", key, true, nil, {}) end)
