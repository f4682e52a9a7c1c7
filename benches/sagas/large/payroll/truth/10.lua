bus:at_the_end("truth_10", function(events)
  local cancelled = {}
  for _, e in ipairs(events) do
    local d = e.data
    if e.type == "RunCancelled" then cancelled[d.run] = true end
    assert(e.type ~= "LineAdded" and e.type ~= "LineSkipped" or not cancelled[d.run], e.key .. " is calculated after its cancellation")
  end
end)
