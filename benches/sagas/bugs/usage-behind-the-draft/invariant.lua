bus:workflow("contract", {
  begins = "ContractSigned",
  ends = "ContractEnded",
  next = { ContractSigned = { "UsageRecorded", "NoticeGiven", "ContractEnded" } },
})

bus:workflow("invoice", {
  by = function(event) return event.key .. "/" .. event.data.period end,
  begins = "InvoiceDrafted",
  ends = "InvoiceIssued",
  next = { InvoiceDrafted = { "DiscountGranted", "InvoiceIssued" } },
})

bus:invariant("each_unit_is_billed_once", {
  start = { unbilled = 0, records = {} },
  on = {
    UsageRecorded = function(state, event)
      state.unbilled = state.unbilled + event.data.units
      assert(not state.records[event.data.record], "a record counts twice")
      state.records[event.data.record] = true
    end,
    InvoiceDrafted = function(state, event)
      assert(event.data.units == state.unbilled, "a draft differs from the unbilled usage")
    end,
    InvoiceIssued = function(state, event)
      state.unbilled = state.unbilled - event.data.units
      assert(state.unbilled >= 0, "bills more than was used")
    end,
  },
  at_rest = function(state) assert(state.unbilled == 0, "has usage that is on no invoice") end,
})

bus:invariant("invoices_have_the_right_amount", {
  start = { rate = 0, discount = 0 },
  on = {
    ContractSigned = function(state, event) state.rate = event.data.rate end,
    InvoiceDrafted = function(state) state.discount = 0 end,
    DiscountGranted = function(state, event) state.discount = event.data.discount end,
    InvoiceIssued = function(state, event)
      assert(event.data.discount == state.discount, "an invoice has another discount than was granted")
      assert(event.data.amount == event.data.units * state.rate - state.discount, "an invoice has a wrong amount")
      assert(event.data.amount >= 0, "an invoice is negative")
    end,
  },
})

bus:invariant("each_period_of_the_term_is_invoiced", {
  start = { drafted = 0, last = 0 },
  on = {
    ContractSigned = function(state, event) state.last = event.data.periods end,
    NoticeGiven = function(state, event)
      state.last = event.data.last_period
      assert(state.last <= state.drafted + 1, "a notice reaches beyond the running period")
    end,
    InvoiceDrafted = function(state, event)
      state.drafted = state.drafted + 1
      assert(event.data.period == state.drafted, "skips or repeats a period")
      assert(state.drafted <= state.last, "runs beyond its last period")
    end,
  },
  at_rest = function(state) assert(state.drafted == state.last, "a period has no invoice") end,
})
