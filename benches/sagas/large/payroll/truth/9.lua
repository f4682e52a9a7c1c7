bus:at_the_end("truth_9", function(events)
  local budget, used, claims = {}, {}, {}
  for _, e in ipairs(events) do
    local d = e.data
    if e.type == "DepartmentCreated" then budget[d.department], used[d.department] = d.budget, 0 end
    if e.type == "BudgetChanged" then budget[d.department] = d.budget end
    if e.type == "ClaimSubmitted" then claims[d.claim] = d end
    if e.type == "BudgetReleased" then used[d.department] = used[d.department] - d.amount end
    if e.type == "BudgetCommitted" then
      used[d.department] = used[d.department] + d.amount
      assert(used[d.department] <= budget[d.department], e.key .. " is over its budget")
    end
    if e.type == "BudgetChecked" and not d.covered then
      local claim = claims[d.claim]
      assert(used[claim.department] + claim.amount > budget[claim.department], e.key .. " is refused by a stale budget")
    end
  end
end)
