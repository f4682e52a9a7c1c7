bus:register("devices")

local PREFIX = "device-"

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

fold("DevicePaired", function(device, data) device.status, device.user = "paired", data.user end)
statuses({ DeviceRemoved = "removed" })

create("/devices/{id}", function(key, data)
  if not text(data.user) then return HTTP_BAD_REQUEST end
  bus:send("DevicePaired", key, false, nil, { user = data.user })
  return HTTP_CREATED
end)

command("/devices/{id}/receipts", function(key, device, data)
  if not text(data.message) or (data.kind ~= "delivered" and data.kind ~= "seen") then return HTTP_BAD_REQUEST end
  if device.status ~= "paired" then return HTTP_CONFLICT end
  bus:send("ReceiptReported", key, false, nil, { user = device.user, message = data.message, kind = data.kind })
  return HTTP_ACCEPTED
end)

command("/devices/{id}/remove", function(key, device)
  if device.status ~= "paired" then return HTTP_CONFLICT end
  bus:send("DeviceRemoved", key, false, nil, {})
  return HTTP_OK
end)
