-- No two workers run one job at the same time.
do
  local keys = {}
  bus:invariant("one_worker_per_job", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type == "WorkBegan" then
      if seen.running then return false, key .. " runs under claims " .. seen.running .. " and " .. data.claim end
      seen.running = data.claim
    elseif event.type == "WorkEnded" then
      seen.running = nil
    end
  end)
end
