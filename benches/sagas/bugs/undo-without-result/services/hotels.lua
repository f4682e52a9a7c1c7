bus:register("hotels")

local PREFIX = "hotel-"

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

fold("HotelListed", function(hotel, data) hotel.free, hotel.count, hotel.holds = data.rooms, 0, {} end)
fold("RoomHeld", function(hotel, data) hotel.free, hotel.count, hotel.holds[data.hold] = hotel.free - 1, hotel.count + 1, data.trip end)
fold("RoomReleased", function(hotel, data) hotel.free, hotel.holds[data.hold] = hotel.free + 1, nil end)

view("/hotels/{id}", { "free", "holds" })

create("/hotels/{id}", function(key, data)
  if not whole(data.rooms) then return HTTP_BAD_REQUEST end
  bus:send("HotelListed", key, false, nil, { rooms = data.rooms })
  return HTTP_CREATED
end)

on("TripRequested", function(_, request)
  local key = PREFIX .. request.hotel
  local hotel = read(key)
  if hotel and hotel.free > 0 then
    bus:send("RoomHeld", key, false, nil, { trip = request.trip, hold = "room-" .. hotel.count + 1 })
  else
    bus:send("RoomRefused", key, false, nil, { trip = request.trip })
  end
end)

for _, ending in ipairs({ "TripFailed", "TripCancelled", "TripExpired", "TripCompleted" }) do
  on(ending, function(_, trip)
    local key, hold = PREFIX .. trip.hotel, trip.holds.room
    if hold then bus:send("RoomReleased", key, false, nil, { trip = read(key).holds[hold], hold = hold }) end
  end)
end
