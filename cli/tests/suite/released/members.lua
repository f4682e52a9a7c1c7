-- Emits an event of each kind that default idempotency keys tell apart. `fees.lua` calls for them.
bus:register("members")

bus:add_event_listener("Opened", function(_, club)
  local function send(event_type, key, customer) bus:send(event_type, key, true, nil, { customer = customer }) end
  send("Due", "ann", "emitted")
  send("Due", "ann", "emitted-alike")
  send("dues.v1.Billed", "v1/bob", "pair")
  send("dues.v2.Billed", "v2/bob", "pair")
  send("dues.v1.Fined", "cy", "lone-version")
  send("dues.v1.Taxed", club, "version-by-place")
  bus:schedule("Due", "dee", { customer = "timer" }, { after = 0 })
end)
