local FIXED = false

-- Colleagues save files in common folders, which are indexed for search.
bus:register("folders")

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { files = {}, dirty = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("FileSaved", function(folder, data)
  folder.files[data.path] = { revision = data.revision, content = data.content }
  folder.dirty[data.path] = true
end)
fold("SyncBegan", function(folder) folder.syncing = true end)
fold("SyncEnded", function(folder, data)
  folder.syncing = nil
  for _, path in ipairs(data.clean) do folder.dirty[path] = nil end
end)

bus:add_route("/folders/{id}", GET, function(_, _, args) return HTTP_OK, state("folder-" .. args.id) end)

bus:add_route("/folders/{id}/files", POST, function(_, _, args, data)
  local key = "folder-" .. args.id
  local folder = state(key)
  local path, content = text(data, "path"), text(data, "content")
  if not path or not content then return HTTP_BAD_REQUEST end
  local file = folder.files[path]
  send("FileSaved", key, { path = path, content = content, revision = file and file.revision + 1 or 1 })
  send("SyncWanted", key, {})
  return HTTP_OK
end)

bus:add_event_listener("SyncWanted", function(_, key, _, data)
  local folder = state(key)
  if folder.syncing or not next(folder.dirty) then return end
  local files = {}
  for path in pairs(folder.dirty) do files[path] = folder.files[path] end
  send("SyncBegan", key, { files = files })
end)

bus:add_event_listener("FilesIndexed", function(_, key, _, data)
  local folder = state(key)
  local clean = json.list()
  if FIXED then
    for path, file in pairs(data.files) do
      if folder.files[path].revision == file.revision then table.insert(clean, path) end
    end
  else
    -- BUG: all marks are cleared, also those set since the sync took its snapshot.
    for path in pairs(folder.dirty) do table.insert(clean, path) end
  end
  send("SyncEnded", key, { clean = clean })
  send("SyncWanted", key, {})
end)
