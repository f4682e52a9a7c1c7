bus:register("welcome")
bus:outside("mail")

bus:add_route("/guests/{name}", POST, function(method, route, args, data)
  bus:call("mail", args.name, { path = "/letters", json = { to = args.name }, answer = "MailAnswered" })
  return HTTP_ACCEPTED
end)

bus:add_event_listener("MailAnswered", function(event_type, key, correlation, outcome)
  if outcome.status == HTTP_CREATED then
    bus:send("Welcomed", key, true, nil, json.decode(outcome.body))
  end
end)
