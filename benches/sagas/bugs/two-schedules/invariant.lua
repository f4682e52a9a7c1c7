-- A job runs by its current schedule only.
do
  local keys = {}
  bus:invariant("one_schedule_per_job", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type == "ScheduleSaved" then
      seen.revision = data.revision
    elseif event.type == "JobRan" and data.revision ~= seen.revision then
      return false, key .. " ran by schedule " .. data.revision .. ", which " .. seen.revision .. " has replaced"
    end
  end)
end
