bus:at_the_end("truth_2", function(events)
  local closed_on, expires, lender, days, due = {}, {}, {}, {}, {}
  for _, e in ipairs(events) do
    local d, t = e.data, e.type
    if t == "BranchOpened" or t == "CalendarChanged" then closed_on[d.branch] = d.closed_on end
    if t == "PatronRegistered" or t == "MembershipRenewed" then expires[d.patron] = d.expires end
    if t == "LoanRequested" then days[d.loan] = d.loan_days end
    if t == "LoanStarted" then lender[d.loan] = d.branch end
    if t == "LoanRenewed" then
      local plain = math.max(due[d.loan], d.day) + days[d.loan]
      local must_move = plain % 7 == closed_on[lender[d.loan]] and plain < expires[d.patron]
      assert(not must_move or d.due ~= plain, e.key .. " is renewed to a day on which its branch is closed")
    end
    if t == "LoanStarted" or t == "LoanRenewed" or t == "LoanRecalled" then due[d.loan] = d.due end
  end
end)
