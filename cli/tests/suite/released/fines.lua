-- Charges each fine at most once: its provider has no idempotency keys.
bus:register("fines")
bus:outside("payments", { key_lifetime = 0 })

bus:add_event_listener("Fined", function(_, key)
  bus:call("payments", key, { path = "/charges", json = { customer = key }, answer = "Answered", idempotency_key = key })
end)
