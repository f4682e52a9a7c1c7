local machines = {}
bus:outside("cluster", function(request)
  if request.method == "POST" then
    local name = request.json.name
    if request.json.size == "huge" then return 402, { error = "quota" } end
    if machines[name] then return HTTP_CONFLICT, { error = "exists" } end
    machines[name] = "running"
    return HTTP_CREATED, { name = name }
  end
  local name = request.path:match("[^/]+$")
  if request.method == "DELETE" then machines[name] = "deleted" end
  if not machines[name] then return HTTP_NOT_FOUND, { error = "unknown" } end
  return HTTP_OK, { state = machines[name] }
end)
