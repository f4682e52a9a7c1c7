bus:invariant("truth_4", {
  by = function(e) return e.data.invoice end,
  on = {
    InvoicePaid = function(s) s.paid = true end,
    DebtCleared = function(s) assert(s.paid, "a debt is cleared before it is paid") end,
  },
})
