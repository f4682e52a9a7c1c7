local FIXED = false

bus:register("search")

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local index = redis:get(key) or {}
    change(index, data)
    redis:set(key, index)
  end)
end

fold("Indexed", function(index, data)
  index[data.message] = { revision = data.revision, text = data.text, language = data.language, listed = true }
end)
fold("Unlisted", function(index, data)
  local entry = index[data.message] or {}
  entry.revision, entry.listed = data.revision, false
  index[data.message] = entry
end)
fold("CompactionDue", function(index, data)
  if FIXED then
    index[data.message] = { revision = data.revision, listed = false }
  else
    -- BUG: the revision goes too, so an older write that comes after this counts as new.
    index[data.message] = nil
  end
end)

bus:add_route("/rooms/{id}", GET, function(_, _, args)
  local hits = json.list()
  for id, entry in pairs(redis:get("room-" .. args.id) or {}) do
    if entry.listed and entry.text:find(args.q or "", 1, true) then table.insert(hits, id) end
  end
  return HTTP_OK, { hits = hits }
end)

bus:add_event_listener("IndexingRequested", function(_, key, _, data)
  local entry = (redis:get(key) or {})[data.message]
  if not entry or entry.revision < data.revision then bus:send("Indexed", key, false, nil, data) end
end)

bus:add_event_listener("RemovalRequested", function(_, key, _, data)
  bus:send("Unlisted", key, false, nil, data)
  bus:schedule("CompactionDue", key, data, { after = 60, name = data.message })
end)
