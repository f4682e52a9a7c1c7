bus:register("index")

local function state(key) return redis:get(key) or { files = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("FilesIndexed", function(folder, data)
  for path, file in pairs(data.files) do folder.files[path] = file end
end)

bus:add_route("/index/{id}", GET, function(_, _, args) return HTTP_OK, state("folder-" .. args.id) end)

bus:add_event_listener("SyncBegan", function(_, key, _, data) bus:send("FilesIndexed", key, true, nil, data) end)
