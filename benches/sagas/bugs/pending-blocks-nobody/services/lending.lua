local FIXED = false

bus:register("lending")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local bookings = redis:get(key) or {}
    change(bookings, data)
    redis:set(key, bookings)
  end)
end

fold("BookingBegun", function(bookings, data)
  bookings[data.booking] = { first = data.first, last = data.last, status = "pending" }
end)
for event_type, status in pairs({ BookingConfirmed = "confirmed", BookingCancelled = "cancelled", BookingLapsed = "lapsed" }) do
  fold(event_type, function(bookings, data) bookings[data.booking].status = status end)
end

local function status_of(key, id)
  local booking = (redis:get(key) or {})[id]
  return booking and booking.status
end

local function occupies(booking)
  if FIXED then
    return booking.status == "pending" or booking.status == "confirmed"
  else
    -- BUG: a pending booking leaves its days free, and confirming does not look again.
    return booking.status == "confirmed"
  end
end

bus:add_route("/bikes/{id}", GET, function(_, _, args)
  local bike = redis:get("bike-" .. args.id)
  if not bike then return HTTP_NOT_FOUND end
  return HTTP_OK, bike
end)

bus:add_route("/bikes/{id}/bookings/{booking}", POST, function(_, _, args, data)
  local key = "bike-" .. args.id
  local first, last = whole(data, "first"), whole(data, "last")
  if not first or not last or last < first then return HTTP_BAD_REQUEST end
  if status_of(key, args.booking) then return HTTP_CONFLICT end
  for _, other in pairs(redis:get(key) or {}) do
    if occupies(other) and other.first <= last and first <= other.last then return HTTP_CONFLICT end
  end
  bus:send("BookingBegun", key, false, nil, { booking = args.booking, first = first, last = last })
  bus:schedule("ConfirmationDue", key, { booking = args.booking }, { after = 300, name = args.booking })
  return HTTP_CREATED
end)

bus:add_route("/bikes/{id}/bookings/{booking}/confirm", POST, function(_, _, args, data)
  local key = "bike-" .. args.id
  if status_of(key, args.booking) ~= "pending" then return HTTP_CONFLICT end
  bus:send("BookingConfirmed", key, false, nil, { booking = args.booking })
  return HTTP_OK
end)

bus:add_route("/bikes/{id}/bookings/{booking}/cancel", POST, function(_, _, args, data)
  local key = "bike-" .. args.id
  local status = status_of(key, args.booking)
  if status ~= "pending" and status ~= "confirmed" then return HTTP_CONFLICT end
  bus:send("BookingCancelled", key, false, nil, { booking = args.booking })
  return HTTP_OK
end)

bus:add_event_listener("ConfirmationDue", function(_, key, _, data)
  if status_of(key, data.booking) == "pending" then bus:send("BookingLapsed", key, false, nil, data) end
end)
