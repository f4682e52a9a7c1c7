local function is_out(s) assert(not s.is_returned, "is chased after its return") end

bus:invariant("truth_4", {
  on = { LoanReturned = function(s) s.is_returned = true end, LoanDueSoon = is_out, LoanOverdue = is_out },
})
