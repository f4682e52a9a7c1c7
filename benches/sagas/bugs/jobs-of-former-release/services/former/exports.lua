bus:register("exports")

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
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("ExportOrdered", key, false, nil, {})
  bus:schedule("JobDue", key, { command = "csv" }, { after = 300 })
  return HTTP_ACCEPTED
end)

bus:add_event_listener("JobDue", function(_, key, _, job)
  if redis:get(key).status ~= "queued" then return end
  if job.command == "csv" then
    bus:send("ExportReady", key, false, nil, { file = key .. ".csv" })
  else
    bus:schedule("JobDue", key, job, { after = 300 })
  end
end)
