-- A task waits only while two others hold a lease.
do
  local keys = {}
  bus:invariant("tasks_wait_only_for_the_living", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type == "TaskLaunched" then
      seen[data.task] = true
    elseif event.type == "TaskEnded" or event.type == "LeaseLapsed" then
      seen[data.task] = nil
    elseif event.type == "TaskDeferred" then
      local live = 0
      for _ in pairs(seen) do live = live + 1 end
      if live < 2 then return false, key .. ": task " .. data.task .. " waits, with " .. live .. " running" end
    end
  end)
end
