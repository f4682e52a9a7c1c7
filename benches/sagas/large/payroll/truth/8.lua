bus:at_the_end("truth_8", function(events, responses)
  local outcome, returned, settled = {}, {}, {}
  for _, e in ipairs(events) do
    if (e.type == "TransferSent" or e.type == "TransferFailed" or e.type == "PayoutSettled") and e.data.account:find("^abroad") then
      outcome[e.data.payout .. "/" .. e.data.attempt] = e.type
    end
  end
  for _, r in ipairs(responses) do
    if r.path == "/webhooks/bank" and r.status == 200 then
      local name, began = r.sent.payout .. "/" .. r.sent.attempt, r.began
      for _, attempt in ipairs(r.unanswered or {}) do began = math.min(began, attempt.began) end
      if r.sent.status == "returned" then
        returned[name] = math.min(returned[name] or math.huge, r.ended)
      else
        settled[name] = math.min(settled[name] or math.huge, began)
      end
    end
  end
  for name, ended in pairs(returned) do
    local is_dropped = outcome[name] == "TransferSent" or outcome[name] == "PayoutSettled" and settled[name] and ended < settled[name]
    assert(not is_dropped, name .. " was returned, and has not failed")
  end
end)
