bus:invariant("truth_7", {
  by = function(e) return e.data.invoice end,
  start = { taken = 0, void = false },
  on = {
    CreditSpent = function(s, e) s.taken = s.taken + e.data.amount end,
    CreditAdded = function(s, e) if e.data.reason == "void" then s.taken = s.taken - e.data.amount end end,
    InvoiceVoided = function(s) s.void = true end,
  },
  at_rest = function(s) assert(not s.void or s.taken == 0, "a voided invoice keeps credit") end,
})
