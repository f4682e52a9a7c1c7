-- A purchase earns points once.
do
  local keys = {}
  bus:invariant("points_once_per_purchase", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type ~= "PointsAwarded" then return end
    if seen[data.purchase] then return false, key .. " got points twice for " .. data.purchase end
    seen[data.purchase] = true
  end)
end
