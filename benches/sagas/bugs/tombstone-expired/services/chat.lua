bus:register("chat")
bus:outside("analyser", { key_lifetime = 1e10 })

local function text(data, field)
  return type(data) == "table" and type(data[field]) == "string" and data[field] or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local message = redis:get(key) or {}
    change(message, data)
    redis:set(key, message)
  end)
end

fold("MessageWritten", function(message, data)
  message.room, message.text, message.revision = data.room, data.text, data.revision
end)
fold("MessageDeleted", function(message) message.text, message.deleted = nil, true end)

local function write(key, room, words, revision)
  local document = { message = key, room = room, text = words, revision = revision }
  bus:send("MessageWritten", key, false, nil, document)
  bus:call("analyser", key, { path = "/language", json = { text = words }, about = document, answer = "TextAnalysed" })
  return HTTP_OK
end

bus:add_route("/messages/{id}", POST, function(_, _, args, data)
  local key = "message-" .. args.id
  if not text(data, "room") or not text(data, "text") then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  return write(key, "room-" .. data.room, data.text, 1)
end)

bus:add_route("/messages/{id}/edit", POST, function(_, _, args, data)
  local key = "message-" .. args.id
  local message = redis:get(key)
  if not text(data, "text") then return HTTP_BAD_REQUEST end
  if not message or message.deleted then return HTTP_NOT_FOUND end
  return write(key, message.room, data.text, message.revision + 1)
end)

bus:add_route("/messages/{id}/delete", POST, function(_, _, args, data)
  local key = "message-" .. args.id
  local message = redis:get(key)
  if not message or message.deleted then return HTTP_NOT_FOUND end
  bus:send("MessageDeleted", key, false, nil, {})
  bus:send("RemovalRequested", message.room, true, nil, { message = key, revision = message.revision + 1 })
  return HTTP_OK
end)

bus:add_event_listener("TextAnalysed", function(_, key, _, outcome)
  local document = outcome.about
  if bus:effect(outcome) == "done" and outcome.body ~= "" then document.language = json.decode(outcome.body).language end
  bus:send("IndexingRequested", document.room, true, nil, document)
end)
