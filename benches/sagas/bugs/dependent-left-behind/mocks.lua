do
  local dashboards = {}
  bus:outside("dashboards", function(request)
    local id = request.json.dashboard
    dashboards[id] = request.path == "/delete" and "deleted" or dashboards[id] or "active"
    return HTTP_OK, { status = dashboards[id] }
  end)
end
