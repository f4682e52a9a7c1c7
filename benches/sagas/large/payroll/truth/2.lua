bus:at_the_end("truth_2", function(events)
  local drafted = {}
  for _, e in ipairs(events) do
    local d = e.data
    if e.type == "PayslipDrafted" then
      assert(not drafted[e.key], e.key .. " has two drafts")
      drafted[e.key] = true
    elseif e.type == "PayslipVoided" or e.type == "PayslipIssued" then
      drafted[e.key] = nil
    end
  end
end)
