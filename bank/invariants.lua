-- What must hold of the bank's log. The viewer of `dacapo demo` judges by this file, and so can `dacapo check`.
-- No rule reads a name or a reference, so forgetting a customer changes no verdict.

-- Each transfer gets one decision. A visitor of `--chaos` may pause payments for 30 seconds.
bus:workflow("transfer", {
  begins = "PendingTransaction",
  ends = { "AcceptedTransaction", "RejectedTransaction" },
  within = 120,
})

-- The credits of an account cover its debits, after every event.
bus:invariant("no_overdraft", {
  start = { pence = 0 },
  on = {
    ConfirmedCredit = function(account, event) account.pence = account.pence + event.data.pence end,
    ConfirmedDebit = function(account, event)
      account.pence = account.pence - event.data.pence
      assert(account.pence >= 0, "is overdrawn by " .. -account.pence .. " pence")
    end,
  },
})

-- A forged order is decided like any other, so it breaks neither rule above. But it names no request of a customer.
bus:invariant("transfer_is_requested", {
  on = {
    PendingTransaction = function(_, event) assert(event.data.request, "was ordered without a request") end,
  },
})
