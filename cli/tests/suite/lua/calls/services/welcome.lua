bus:register("welcome")
bus:outside("mail", { key_lifetime = 86400 })

bus:add_route("/guests/{name}", POST, function(method, route, args, data)
  bus:call("mail", args.name, { path = "/letters", json = { to = args.name }, answer = "MailAnswered" })
  return HTTP_ACCEPTED
end)

bus:add_event_listener("MailAnswered", function(event_type, key, correlation, outcome)
  local effect = bus:effect(outcome)
  if effect == "done" then -- Accepted, not yet delivered.
    bus:send("Welcomed", key, true, nil, { receipt = outcome.body })
  elseif effect == "refused" then
    bus:send("LetterRefused", key, true, nil, { status = outcome.status })
  else
    bus:send("LetterInDoubt", key, true, nil, {})
  end
end)
