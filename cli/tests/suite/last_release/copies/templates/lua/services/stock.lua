-- The service stock keeps a stock: items are added to shelves and taken from them. A count is never below zero.
bus:register("stock")

-- Updates the state of a shelf. The same function is listener and rebuild handler, so the state is the same whether it was
-- updated live or rebuilt from the log.
local function moved(event_type, key, correlation, data, timestamp)
  local shelf = redis:get(key) or { count = 0 }
  if event_type == "Added" then
    shelf.count = shelf.count + data.count
  else
    shelf.count = shelf.count - data.count
  end
  redis:set(key, shelf)
end

for _, event_type in ipairs({ "Added", "Taken" }) do
  bus:add_event_listener(event_type, moved)
  bus:add_rebuild_handler(event_type, moved)
end

local function count_of(data)
  return type(data) == "table" and math.type(data.count) == "integer" and data.count > 0 and data.count <= 1000000 and data.count
end

-- A key has at most 256 bytes, and no control character.
local function is_id(id)
  return #id <= 250 and not id:find("%c") and not id:find("\xC2[\x80-\x9F]")
end

bus:add_route("/shelves/{id}", GET, function(method, route, args, data)
  if not is_id(args.id) then return HTTP_BAD_REQUEST, { error = "this is no id of a shelf" } end
  local shelf = redis:get("shelf-" .. args.id)
  if not shelf then return HTTP_NOT_FOUND, { error = "there is no such shelf; add something to it" } end
  return HTTP_OK, shelf
end)

bus:add_route("/shelves/{id}/add", POST, function(method, route, args, data)
  if not is_id(args.id) then return HTTP_BAD_REQUEST, { error = "this is no id of a shelf" } end
  local count = count_of(data)
  if not count then return HTTP_BAD_REQUEST, { error = "send a count up to 1000000, such as {\"count\": 1}" } end
  -- true: the send itself demands nothing of the shelf. Nothing was read, so adding is always possible.
  bus:send("Added", "shelf-" .. args.id, true, nil, { count = count })
  return HTTP_OK, { added = count }
end)

bus:add_route("/shelves/{id}/take", POST, function(method, route, args, data)
  if not is_id(args.id) then return HTTP_BAD_REQUEST, { error = "this is no id of a shelf" } end
  local count = count_of(data)
  if not count then return HTTP_BAD_REQUEST, { error = "send a count up to 1000000, such as {\"count\": 1}" } end
  -- If the shelf changes between this read and the commit, this function runs again.
  local shelf = redis:get("shelf-" .. args.id) or { count = 0 }
  if shelf.count < count then return HTTP_CONFLICT, { error = "there is not enough", count = shelf.count } end
  bus:send("Taken", "shelf-" .. args.id, true, nil, { count = count })
  return HTTP_OK, { taken = count }
end)

-- Every event passes here before any function above sees it. When you change the data of an event, turn the old form
-- into the new one here. An event that cannot be read stops its shelf, so that no wrong count is served.
for _, event_type in ipairs({ "Added", "Taken" }) do
  bus:add_form(event_type, function(data, timestamp)
    if not count_of(data) then return nil, "`count` is missing, or not a whole number from 1 to 1000000" end
    return data
  end)
end
