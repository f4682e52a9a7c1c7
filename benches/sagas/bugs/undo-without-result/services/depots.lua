bus:register("depots")

local PREFIX = "depot-"

local function whole(value, most)
  local number = type(value) == "number" and math.tointeger(value)
  return number and number > 0 and number <= (most or 1000000) and number or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local state = redis:get(key) or {}
    change(state, data)
    redis:set(key, state)
  end)
end

local function read(key)
  bus:guard(key)
  return redis:get(key)
end

local function on(event_type, react)
  bus:add_event_listener(event_type, function(_, key, _, data) react(key, data) end)
end

local function create(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    if read(key) then return HTTP_CONFLICT end
    return act(key, type(data) == "table" and data or {}, args)
  end)
end

local function view(path, fields)
  bus:add_route(path, GET, function(_, _, args)
    local state, shown = redis:get(PREFIX .. args.id), {}
    if not state then return HTTP_NOT_FOUND end
    for _, field in ipairs(fields) do shown[field] = state[field] end
    return HTTP_OK, shown
  end)
end

fold("DepotListed", function(depot, data) depot.free, depot.count, depot.holds = data.cars, 0, {} end)
fold("CarHeld", function(depot, data) depot.free, depot.count, depot.holds[data.hold] = depot.free - 1, depot.count + 1, data.trip end)
fold("CarReleased", function(depot, data) depot.free, depot.holds[data.hold] = depot.free + 1, nil end)

view("/depots/{id}", { "free", "holds" })

create("/depots/{id}", function(key, data)
  if not whole(data.cars) then return HTTP_BAD_REQUEST end
  bus:send("DepotListed", key, false, nil, { cars = data.cars })
  return HTTP_CREATED
end)

on("TripRequested", function(_, request)
  local key = PREFIX .. request.depot
  local depot = read(key)
  if depot and depot.free > 0 then
    bus:send("CarHeld", key, false, nil, { trip = request.trip, hold = "car-" .. depot.count + 1 })
  else
    bus:send("CarRefused", key, false, nil, { trip = request.trip })
  end
end)

for _, ending in ipairs({ "TripFailed", "TripCancelled", "TripExpired", "TripCompleted" }) do
  on(ending, function(_, trip)
    local key, hold = PREFIX .. trip.depot, trip.holds.car
    if hold then bus:send("CarReleased", key, false, nil, { trip = read(key).holds[hold], hold = hold }) end
  end)
end
