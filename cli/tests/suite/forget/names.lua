-- Keeps the names of users, and fails with one of them in its error.
bus:register("names")
bus:personal("Named", { "name" })

bus:add_rebuild_handler("Named", function(event_type, key, correlation, data)
  redis:set(key, { name = data.name })
end)

bus:add_event_listener("Named", function(event_type, key, correlation, data)
  if data.fails then error("cannot greet " .. data.name) end
end)

bus:add_event_listener("Greeted", function(event_type, key, correlation, data)
  error("cannot greet " .. redis:get(data.whom).name)
end)

bus:add_route("/users/{id}", GET, function(method, route, args)
  return HTTP_OK, redis:get("user-" .. args.id)
end)

bus:add_route("/users/{id}", POST, function(method, route, args, data)
  bus:send("Named", "user-" .. args.id, true, nil, data)
  return HTTP_OK, data
end)
