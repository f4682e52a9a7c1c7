-- What a workload publishes as an event from elsewhere.
bus:register("outside")
bus:add_route("/events", POST, function(method, route, args, event)
  bus:send(event.type, event.key, true, nil, event.data)
  return HTTP_OK
end)
