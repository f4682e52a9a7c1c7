-- A run fails only after the agent has turned down one of its steps three times.
do
  local keys = {}
  bus:invariant("runs_fail_on_their_merits", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or { 0, 0, 0 }
    local seen = keys[key]
    if event.type == "StepClaimed" then
      seen.step = data.step
    elseif event.type == "AgentAnswered" and data.status == 200 and data.body and not json.decode(data.body).passed then
      seen[data.about.step] = seen[data.about.step] + 1
    elseif event.type == "RunEnded" and data.status == "failed" and seen[seen.step] < 3 then
      return false, key .. " was given up after " .. seen[seen.step] .. " real failures"
    end
  end)
end
