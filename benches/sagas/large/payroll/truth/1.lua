bus:at_the_end("truth_1", function(events, responses)
  local allocated, encashed = {}, {}
  for _, e in ipairs(events) do
    if e.type == "LeaveAllocated" then allocated[e.data.employee] = e.data.days end
    if e.type == "LeaveEncashed" then encashed[e.data.employee] = e.data.days end
  end
  for _, r in ipairs(responses) do
    local id = r.status == 200 and r.path:match("^/employees/([^/]+)/time$")
    if id and allocated[id] then
      local left = allocated[id]
      for _, leave in pairs(r.body.leaves) do
        if leave.kind == "annual" and (leave.status == "pending" or leave.status == "approved") then left = left - leave.days end
      end
      assert(r.body.balance == left or r.body.balance == 0 and encashed[id] == left, r.path .. " shows a balance that its leaves do not give")
    end
  end
end)
