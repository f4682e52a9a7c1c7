bus:at_the_end("truth_4", function(events)
  for _, e in ipairs(events) do
    local d = e.data
    assert(e.type ~= "ClaimApproved" or d.amount > 0, e.key .. " is approved for nothing")
  end
end)
