bus:register("meetings")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

for event_type, status in pairs({ MeetingBooked = "booked", NewTimeRequested = "open", MeetingCancelled = "cancelled" }) do
  bus:add_rebuild_handler(event_type, function(_, key, _, data) redis:set(key, { status = status, starts = data.starts }) end)
end

local function status_of(key) return (redis:get(key) or {}).status end

bus:add_route("/meetings/{id}", GET, function(_, _, args)
  local meeting = redis:get("meeting-" .. args.id)
  if not meeting then return HTTP_NOT_FOUND end
  return HTTP_OK, meeting
end)

bus:add_route("/meetings/{id}", POST, function(_, _, args, data)
  local key = "meeting-" .. args.id
  local hours = whole(data, "in_hours")
  if not hours or hours > 8760 then return HTTP_BAD_REQUEST end
  if status_of(key) == "cancelled" then return HTTP_CONFLICT end
  bus:send("MeetingBooked", key, false, nil, { starts = os.time() + hours * 3600 })
  return HTTP_OK
end)

bus:add_route("/meetings/{id}/ask-new-time", POST, function(_, _, args, data)
  local key = "meeting-" .. args.id
  if status_of(key) ~= "booked" then return HTTP_CONFLICT end
  bus:send("NewTimeRequested", key, false, nil, {})
  return HTTP_OK
end)

bus:add_route("/meetings/{id}/cancel", POST, function(_, _, args, data)
  local key = "meeting-" .. args.id
  if not status_of(key) or status_of(key) == "cancelled" then return HTTP_CONFLICT end
  bus:send("MeetingCancelled", key, false, nil, {})
  return HTTP_OK
end)
