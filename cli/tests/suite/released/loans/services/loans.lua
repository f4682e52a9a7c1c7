-- It has two mistakes: an offer lapses also while it is paid out, and a payout of unknown effect counts as failed.
bus:register("loans")
bus:outside("bank", { key_lifetime = 86400 })

for _, step in ipairs({ "Asked", "Offered", "Signed", "PaidOut", "Failed", "Lapsed" }) do
  bus:add_rebuild_handler(step, function(_, key) redis:set(key, step) end)
end

bus:add_route("/loans/{id}", POST, function(_, _, args, data)
  if redis:get(args.id) then return HTTP_CONFLICT end
  bus:send("Asked", args.id, false, nil, data)
  return HTTP_CREATED
end)

bus:add_event_listener("Asked", function(_, key)
  bus:send("Offered", key, true, nil, { rate = math.random(1000) })
  bus:schedule("OfferDue", key, {}, { after = 900 })
end)

bus:add_route("/loans/{id}/sign", POST, function(_, _, args)
  if redis:get(args.id) ~= "Offered" then return HTTP_CONFLICT end
  bus:send("Signed", args.id, false, nil, { code = math.random(1000) })
  bus:call("bank", args.id, { path = "/payouts", json = { loan = args.id }, answer = "Answered", idempotency_key = args.id })
  return HTTP_ACCEPTED
end)

bus:add_event_listener("Answered", function(_, key, _, outcome)
  local effect = bus:effect(outcome)
  bus:send(effect == "done" and "PaidOut" or "Failed", key, true, nil, { effect = effect })
end)

bus:add_event_listener("OfferDue", function(_, key)
  local step = redis:get(key)
  if step == "Offered" or step == "Signed" then bus:send("Lapsed", key, true, nil, {}) end
end)
