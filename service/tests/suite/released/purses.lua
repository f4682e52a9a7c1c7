-- Purses, and how often somebody has looked into one.
bus:register("purses")

local function moved(event_type, key, correlation, data)
  local purse = redis:get(key) or { pence = 0, owner = data.by }
  purse.pence = purse.pence + data.pence
  redis:set(key, purse)
  redis:incr("moves")
end
bus:add_event_listener("Moved", moved)
bus:add_rebuild_handler("Moved", moved)

-- No rebuild handler makes this again.
bus:add_event_listener("LookedInto", function(event_type, key)
  redis:incr("looks")
end)

bus:add_route("/purses/{id}", GET, function(method, route, args)
  return HTTP_OK, { purse = redis:get(args.id), moves = redis:get("moves"), looks = redis:get("looks") }
end)
