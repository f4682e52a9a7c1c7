-- Shelves that are filled, and offers that take from them until they lapse. The tests plant mistakes by replacing a part of a line.
bus:register("stock")
bus:personal("Offered", { "name" }, "user")

local function count_of(key) return (redis:get(key) or { count = 0 }).count end

bus:add_rebuild_handler("Added", function(_, key, _, data) redis:set(key, { count = count_of(key) + data.count }) end)
bus:add_rebuild_handler("Taken", function(_, key, _, data) redis:set(key, { count = count_of(key) - data.count }) end)
bus:add_rebuild_handler("Offered", function(_, key, _, data) redis:set(key, { lapses = data.lapses }) end)

bus:add_route("/shelves/{id}/add", POST, function(_, _, args, data)
  if data.count < 1 then return 400, { error = "too few" } end
  bus:send("Added", "shelf-" .. args.id, true, nil, { count = data.count })
  return 200, {}
end)

bus:add_route("/shelves/{id}/take", POST, function(_, _, args, data)
  local key = "shelf-" .. args.id
  if not redis:get(key) then return 404, { error = "no such shelf" } end
  if count_of(key) < data.count then return 409, { error = "not enough" } end
  bus:send("Taken", key, false, nil, { count = data.count })
  return 200, {}
end)

bus:add_route("/shelves/{id}", GET, function(_, _, args)
  local shelf = redis:get("shelf-" .. args.id)
  if not shelf then return 404, {} end
  return 200, { count = shelf.count, as_of = os.time() }
end)

bus:add_route("/offers/{id}", POST, function(_, _, args, data)
  if redis:get("offer-" .. args.id) then return 409, {} end
  local offer = { shelf = data.shelf, user = data.user, name = data.name, lapses = os.time() + 60 }
  bus:send("Offered", "offer-" .. args.id, false, nil, offer)
  return 201, {}
end)

bus:add_event_listener("Offered", function(_, key, _, data)
  local shelf = "shelf-" .. data.shelf
  bus:guard(shelf)
  bus:send(count_of(shelf) > 0 and "Opened" or "Denied", key, true, nil, { shelf = data.shelf, at = os.time() })
end)
