bus:invariant("truth_5", {
  by = function(e) return e.data.membership end,
  start = { unpaid = false },
  on = {
    InvoiceVoided = function(s) s.unpaid = true end,
    InvoiceIssued = function(s) assert(not s.unpaid, "a membership outlives its voided invoice") end,
    MembershipEnded = function(s, e) if e.data.reason == "payment" then s.unpaid = false end end,
  },
  at_rest = function(s) assert(not s.unpaid, "a membership outlives its voided invoice") end,
})
