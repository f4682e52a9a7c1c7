-- A signal raises one alert at most.
do
  local keys = {}
  bus:invariant("one_alert_per_signal", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type ~= "AlertRaised" then return end
    if seen[data.signal] then return false, key .. ": signal " .. data.signal .. " has two alerts" end
    seen[data.signal] = true
  end)
end
