bus:at_the_end("truth_7", function(events)
  local abandoned = {}
  for _, e in ipairs(events) do
    local d = e.data
    if e.type == "PayoutAbandoned" then abandoned[d.payout] = true end
    assert(e.type ~= "TransferSent" or not abandoned[d.payout], e.key .. " is sent after it was abandoned")
  end
end)
