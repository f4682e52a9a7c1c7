-- No dashboard outlives its namespace.
do
  local keys = {}
  bus:invariant("no_orphans", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type == "NamespaceCreated" then
      seen.dashboard = true
    elseif event.type == "DashboardRemoved" then
      seen.dashboard = false
    elseif event.type == "NamespaceRemoved" and seen.dashboard then
      return false, key .. " is gone, and its dashboard is left"
    end
  end)
end
