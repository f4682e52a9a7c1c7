local FIXED = false

bus:register("messages")

local PREFIX = "message-"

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

local RANK = { sent = 1, delivered = 2, seen = 3 }

fold("MessageSent", function(message, data) message.status, message.to, message.text = "sent", data.to, data.text end)
fold("MessageEdited", function(message, data) message.text = data.text end)
fold("StatusChanged", function(message, data) message.status = data.status end)
statuses({ MessageRecalled = "recalled" })

local function is_unread(message)
  return message.status == "sent" or message.status == "delivered"
end

local function is_news(message, kind)
  if FIXED then return RANK[kind] > RANK[message.status] end
  -- BUG: a receipt of delivery can come after the message was seen.
  return kind ~= message.status
end

view("/messages/{id}", { "status", "to", "text" })

create("/messages/{id}", function(key, data)
  if not text(data.to) or not text(data.text) then return HTTP_BAD_REQUEST end
  bus:send("MessageSent", key, false, nil, { to = data.to, text = data.text })
  bus:schedule("NudgeDue", key, {}, { after = 86400 })
  return HTTP_CREATED
end)

command("/messages/{id}/edit", function(key, message, data)
  if not text(data.text) then return HTTP_BAD_REQUEST end
  if not is_unread(message) then return HTTP_CONFLICT end
  bus:send("MessageEdited", key, false, nil, { text = data.text })
  return HTTP_OK
end)

command("/messages/{id}/recall", function(key, message)
  if not is_unread(message) then return HTTP_CONFLICT end
  bus:send("MessageRecalled", key, false, nil, {})
  return HTTP_OK
end)

on("ReceiptReported", function(_, receipt)
  local key = PREFIX .. receipt.message
  local message = read(key)
  if not message or message.to ~= receipt.user or message.status == "recalled" then return end
  if is_news(message, receipt.kind) then
    bus:send("StatusChanged", key, false, nil, { status = receipt.kind })
  end
end)

on("NudgeDue", function(key)
  local message = read(key)
  if is_unread(message) then bus:send("PatientNudged", key, false, nil, { to = message.to }) end
end)
