local FIXED = false

-- Editors work together on the fields of dictionary entries. Edits are tidied, merged and published.
bus:register("dictionary")

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { written = 0, commits = {}, snapshots = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("EditWritten", function(entry, data) entry.written = data.number end)

local function applied(fields, commit)
  local result = {}
  for field, value in pairs(fields) do result[field] = value end
  result[commit.field] = commit.value
  return result
end

fold("EditMerged", function(entry, data)
  table.insert(entry.commits, data)
  table.sort(entry.commits, function(a, b) return a.number < b.number end)
  local snapshots = entry.snapshots
  while #snapshots > 0 and snapshots[#snapshots].number > data.number do table.remove(snapshots) end
  local head = snapshots[#snapshots] or { number = 0, fields = {} }
  local function outstanding(commit)
    if FIXED then
      return commit.number > head.number
    else
      -- BUG: the surviving snapshot is taken for the state just before the late commit, but that one may be pruned.
      return commit.number >= data.number
    end
  end
  for _, commit in ipairs(entry.commits) do
    if outstanding(commit) then
      if head.number % 2 == 1 then table.remove(snapshots) end
      head = { number = commit.number, fields = applied(head.fields, commit) }
      table.insert(snapshots, head)
    end
  end
end)
fold("EntryPublished", function(entry, data) entry.published = data.fields end)

bus:add_route("/entries/{id}", GET, function(_, _, args)
  return HTTP_OK, { fields = state("entry-" .. args.id).published or {} }
end)

bus:add_route("/entries/{id}/edits", POST, function(_, _, args, data)
  local key = "entry-" .. args.id
  local entry = state(key)
  local field, value = text(data, "field"), text(data, "value")
  if not field or not value then return HTTP_BAD_REQUEST end
  local edit = { entry = key, number = entry.written + 1, field = field, value = value }
  send("EditWritten", key, edit)
  bus:send("TidyingWanted", "edit-" .. args.id .. "/" .. edit.number, true, nil, edit)
  return HTTP_ACCEPTED, { number = edit.number }
end)

bus:add_event_listener("EditTidied", function(_, key, _, edit)
  send("EditMerged", key, edit)
  send("PublicationWanted", key, {})
end)

bus:add_event_listener("PublicationWanted", function(_, key, _, data)
  local entry = state(key)
  send("EntryPublished", key, { fields = entry.snapshots[#entry.snapshots].fields })
end)
