local FIXED = false

-- The members of a team upload attachments, which can be fetched for a day. Equal contents are stored once.
bus:register("uploads")

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { files = {}, blobs = {}, uploads = 0 } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("BlobWritten", function(team, data) team.blobs[data.blob] = data.content end)
fold("BlobPurged", function(team, data) team.blobs[data.blob] = nil end)
fold("UploadAccepted", function(team, data)
  team.uploads = data.upload
  team.files[data.content] = { blob = data.blob, upload = data.upload }
end)

bus:add_route("/teams/{id}", GET, function(_, _, args) return HTTP_OK, state("team-" .. args.id) end)

bus:add_route("/teams/{id}/blobs/{blob}", GET, function(_, _, args)
  local content = state("team-" .. args.id).blobs[args.blob]
  if not content then return HTTP_NOT_FOUND end
  return HTTP_OK, { content = content }
end)

local function blob_with(team, content)
  local file = team.files[content]
  if FIXED then
    return file and team.blobs[file.blob] and file.blob
  else
    -- BUG: the record of the earlier upload is trusted, though its blob may be gone.
    return file and file.blob
  end
end

bus:add_route("/teams/{id}/uploads", POST, function(_, _, args, data)
  local key = "team-" .. args.id
  local team = state(key)
  local content = text(data, "content")
  if not content then return HTTP_BAD_REQUEST end
  local blob, number = blob_with(team, content), team.uploads + 1
  if not blob then
    blob = "b" .. number
    send("BlobWritten", key, { blob = blob, content = content })
  end
  local upload = { upload = number, blob = blob, content = content }
  send("UploadAccepted", key, upload)
  bus:schedule("RetentionDue", key, upload, { after = 86400, name = blob })
  return HTTP_CREATED, { blob = blob }
end)

bus:add_event_listener("RetentionDue", function(_, key, _, data)
  local team = state(key)
  if team.files[data.content].upload == data.upload then send("BlobPurged", key, { blob = data.blob }) end
end)
