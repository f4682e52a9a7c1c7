bus:register("billing")
bus:outside("payments")

bus:add_event_listener("Subscribed", function(_, key, _, data)
  bus:schedule("RenewalDue", key, {}, { name = "renewal", after = data.seconds })
  bus:call("payments", key, { path = "/charges", json = { customer = key }, answer = "Charged" })
end)

bus:add_event_listener("Cancelled", function(_, key) bus:cancel(key, "renewal") end)
