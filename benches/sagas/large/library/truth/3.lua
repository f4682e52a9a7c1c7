local function step(s, e)
  local d, due = e.data, s.due
  s.due = d.due or due
  if e.type == "LoanRequested" then s.daily_fine = d.daily_fine end
  if e.type == "LoanRenewed" or e.type == "LoanLost" or e.type == "LoanReturned" then
    assert(d.fine <= math.max(0, d.day - due) * s.daily_fine, "is fined more than its late days cost")
  end
end

bus:invariant("truth_3", {
  on = { LoanRequested = step, LoanStarted = step, LoanRecalled = step, LoanRenewed = step, LoanLost = step, LoanReturned = step },
})
