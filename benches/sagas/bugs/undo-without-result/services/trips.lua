local FIXED = false

bus:register("trips")

local PREFIX = "trip-"

local function text(value)
  return type(value) == "string" and #value <= 64 and value:match("^[%w_.@-]+$") or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local state = redis:get(key) or {}
    change(state, data)
    redis:set(key, state)
  end)
end

local function statuses(by_type)
  for event_type, status in pairs(by_type) do fold(event_type, function(state) state.status = status end) end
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

local function command(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    local state = read(key)
    if not state then return HTTP_NOT_FOUND end
    return act(key, state, type(data) == "table" and data or {}, args)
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

fold("TripRequested", function(trip, data) trip.status, trip.hotel, trip.depot, trip.holds, trip.answers = "booking", data.hotel, data.depot, {}, 0 end)
fold("PartAnswered", function(trip, data) trip.holds[data.part], trip.answers = data.hold, trip.answers + 1 end)
statuses({ TripOffered = "offered", TripConfirmed = "confirmed", TripFailed = "failed", TripCancelled = "cancelled", TripExpired = "expired", TripCompleted = "completed" })

local function finish(event_type, key, trip)
  bus:send(event_type, key, false, nil, { hotel = trip.hotel, depot = trip.depot, holds = trip.holds })
end

local function is_decided(trip, answer)
  if FIXED then return trip.answers == 2 end
  -- BUG: the other step is still under way, so its compensation gets no hold to release.
  return trip.answers == 2 or not answer.hold
end

for event_type, part in pairs({ RoomHeld = "room", RoomRefused = "room", CarHeld = "car", CarRefused = "car" }) do
  on(event_type, function(_, answer)
    local key = PREFIX .. answer.trip
    local trip = read(key)
    if trip.status ~= "booking" then return end
    bus:send("PartAnswered", key, false, nil, { part = part, hold = answer.hold })
    trip.holds[part], trip.answers = answer.hold, trip.answers + 1
    if trip.holds.room and trip.holds.car then
      bus:send("TripOffered", key, false, nil, {})
      bus:schedule("OfferDue", key, {}, { after = 86400 })
    elseif is_decided(trip, answer) then
      finish("TripFailed", key, trip)
    end
  end)
end

view("/trips/{id}", { "status", "hotel", "depot" })

create("/trips/{id}", function(key, data, args)
  if not text(data.hotel) or not text(data.depot) then return HTTP_BAD_REQUEST end
  bus:send("TripRequested", key, false, nil, { trip = args.id, hotel = data.hotel, depot = data.depot })
  return HTTP_ACCEPTED
end)

command("/trips/{id}/confirm", function(key, trip)
  if trip.status ~= "offered" then return HTTP_CONFLICT end
  bus:send("TripConfirmed", key, false, nil, {})
  bus:cancel(key, "OfferDue")
  return HTTP_OK
end)

command("/trips/{id}/cancel", function(key, trip)
  if trip.status ~= "offered" and trip.status ~= "confirmed" then return HTTP_CONFLICT end
  finish("TripCancelled", key, trip)
  return HTTP_OK
end)

command("/trips/{id}/complete", function(key, trip)
  if trip.status ~= "confirmed" then return HTTP_CONFLICT end
  finish("TripCompleted", key, trip)
  return HTTP_OK
end)

on("OfferDue", function(key)
  local trip = read(key)
  if trip.status == "offered" then finish("TripExpired", key, trip) end
end)
