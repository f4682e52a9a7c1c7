local REMINDER_FEES = { 500, 1000 }

bus:workflow("invoice", {
  begins = "InvoiceRaised",
  ends = { "InvoiceSettled", "InvoiceWrittenOff", "SentToAgency" },
  next = {
    InvoiceRaised = { "PaymentBooked", "ReminderSent", "InvoiceWrittenOff" },
    ReminderSent = { "PaymentBooked", "ReminderSent", "FeesWaived", "InvoiceWrittenOff", "SentToAgency" },
  },
})

local function reduce_debt(state, event)
  state.owed = state.owed - event.data.amount
  assert(state.owed >= 0, event.type .. " exceeds the debt")
end

local function assert_rest(state, event)
  assert(state.owed > 0, event.type .. " comes although nothing is owed")
  assert(event.data.amount == state.owed, event.type .. " differs from the debt")
end

bus:invariant("the_debt_adds_up", {
  start = { owed = 0 },
  on = {
    InvoiceRaised = function(state, event) state.owed = event.data.amount end,
    ReminderSent = function(state, event)
      local before = state.owed
      state.owed = before + event.data.fee
      assert(before > 0, "is reminded although nothing is owed")
    end,
    PaymentBooked = reduce_debt,
    FeesWaived = reduce_debt,
    InvoiceSettled = function(state) assert(state.owed == 0, "is settled, and money is still owed") end,
    InvoiceWrittenOff = assert_rest,
    SentToAgency = assert_rest,
  },
})

bus:invariant("a_waiver_drops_the_open_fees", {
  start = { principal = 0, fees = 0 },
  on = {
    InvoiceRaised = function(state, event) state.principal = event.data.amount end,
    ReminderSent = function(state, event) state.fees = state.fees + event.data.fee end,
    PaymentBooked = function(state, event)
      local on_principal = math.min(state.principal, event.data.amount)
      state.principal = state.principal - on_principal
      state.fees = state.fees - (event.data.amount - on_principal)
    end,
    FeesWaived = function(state, event)
      state.fees = state.fees - event.data.amount
      assert(state.fees == 0, "a waiver differs from the open fees")
    end,
  },
})

bus:invariant("two_reminders_precede_the_agency", {
  start = { level = 0 },
  on = {
    ReminderSent = function(state, event)
      state.level = state.level + 1
      assert(event.data.level == state.level and state.level <= 2, "a reminder has a wrong level")
      assert(event.data.fee == REMINDER_FEES[state.level], "a reminder has a wrong fee")
    end,
    SentToAgency = function(state) assert(state.level == 2, "goes to the agency without two reminders") end,
  },
})

local function use_term(state, event)
  assert(state.is_overdue, event.type .. " comes before the term is over")
  state.is_overdue = false
end

bus:invariant("each_step_waits_for_its_term", {
  on = {
    TermDue = function(state) state.is_overdue = true end,
    ReminderSent = use_term,
    SentToAgency = use_term,
  },
})
