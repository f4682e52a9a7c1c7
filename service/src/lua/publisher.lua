-- Publishes the events of a workload, as a system that is not simulated would.
bus:register("NAME")
bus:add_route("/events", POST, function(method, route, args, event)
  bus:send(event.type, event.key, true, nil, event.data or {})
  return HTTP_OK
end)
