local FIXED = false

bus:register("exports")

local function text(data, field)
  return type(data) == "table" and type(data[field]) == "string" and data[field] or nil
end

local STATUSES = { ExportOrdered = "queued", ExportReady = "ready", ExportFailed = "failed", ExportWithdrawn = "withdrawn" }
for event_type, status in pairs(STATUSES) do
  bus:add_rebuild_handler(event_type, function(_, key, _, data) redis:set(key, { status = status, file = data.file }) end)
end

bus:add_route("/exports/{id}", GET, function(_, _, args)
  local export = redis:get("export-" .. args.id)
  if not export then return HTTP_NOT_FOUND end
  return HTTP_OK, export
end)

bus:add_route("/exports/{id}/withdraw", POST, function(_, _, args, data)
  local key = "export-" .. args.id
  if (redis:get(key) or {}).status ~= "queued" then return HTTP_CONFLICT end
  bus:send("ExportWithdrawn", key, false, nil, {})
  return HTTP_OK
end)

bus:add_route("/exports/{id}", POST, function(_, _, args, data)
  local key = "export-" .. args.id
  local format = text(data, "format") or "csv"
  if format ~= "csv" and format ~= "pdf" then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("ExportOrdered", key, false, nil, {})
  bus:schedule("JobDue", key, { command = "render", format = format }, { after = 300 })
  return HTTP_ACCEPTED
end)

local function format_of(job)
  if FIXED then
    return ({ csv = "csv", render = job.format })[job.command]
  else
    -- BUG: jobs with the former release's command are still waiting.
    return ({ render = job.format })[job.command]
  end
end

bus:add_event_listener("JobDue", function(_, key, _, job)
  if redis:get(key).status ~= "queued" then return end
  local format = format_of(job)
  if format then
    bus:send("ExportReady", key, false, nil, { file = key .. "." .. format })
  else
    bus:send("ExportFailed", key, false, nil, { command = job.command })
  end
end)
