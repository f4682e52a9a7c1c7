-- It has two mistakes: its idempotency keys come from a counter, and it ignores a call that has failed.
bus:register("billing")
bus:outside("bank")

bus:add_route("/members/{id}", POST, function(_, _, args)
  bus:send("Due", args.id, true, nil, {})
  return HTTP_ACCEPTED
end)

bus:add_event_listener("Due", function(_, member)
  local invoice = "INV-" .. redis:incr("invoices")
  bus:call("bank", member, { path = "/charges", json = { member = member }, answer = "Charged", idempotency_key = invoice })
end)

bus:add_event_listener("Charged", function(_, member, _, outcome)
  if bus:effect(outcome) == "done" then bus:send("Paid", member, true, nil, {}) end
end)
