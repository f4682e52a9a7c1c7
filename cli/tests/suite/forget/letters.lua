-- Copies names from its state into calls and errors, and refuses requests that have one.
bus:register("letters")
bus:outside("mail", { key_lifetime = 1e10 })
bus:personal("Named", { "name" }, "user")
bus:personal("Met", { "note" }, "users")

bus:add_rebuild_handler("Named", function(event_type, key, correlation, data)
  redis:set(key, { name = data.name })
end)

bus:add_event_listener("Due", function(event_type, key, correlation, data)
  local name = redis:get(data.whom).name
  if data.fails then error("cannot write to " .. json.encode(json.encode(name))) end
  bus:call("mail", key, { path = "/letters", form = { to = name }, answer = "Sent", timeout = 1 })
end)

bus:add_route("/users", POST, function(method, route, args, data)
  return HTTP_CONFLICT, { taken = data.name, is_open = redis:get("desk") ~= nil }
end)
