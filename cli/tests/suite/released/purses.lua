bus:register("purses")

local function moved(event_type, key, correlation, data)
  local purse = redis:get(key) or { pence = 0, moves = 0 }
  purse.pence = purse.pence + data.pence
  purse.moves = purse.moves + 1
  purse.by = data.by or purse.by
  redis:set(key, purse)
end
bus:add_event_listener("Moved", moved)
bus:add_rebuild_handler("Moved", moved)

bus:add_route("/purses/{id}", GET, function(method, route, args, data)
  return HTTP_OK, redis:get(args.id) or {}
end)
