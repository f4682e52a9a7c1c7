-- What one service owes for the events of another: each consequence comes once, and never without its cause.
local c = require("common")

local function patron_of(event) return event.data.patron end

local function owe(state, ...)
  local what = table.concat({ ... }, " ")
  state.owed[what] = (state.owed[what] or 0) + 1
end

local function deliver(state, ...)
  local what = table.concat({ ... }, " ")
  local count = assert(state.owed[what], "nothing calls for: " .. what)
  state.owed[what] = count > 1 and count - 1 or nil
end

local function owes_nothing(state) assert(not next(state.owed), "this never comes: " .. tostring(next(state.owed))) end

local function ledger(name, by, on)
  bus:invariant(name, { by = by, start = { owed = {} }, on = on, at_rest = owes_nothing })
end

-- Rules 11 and 17.
ledger("copy_follows_loan", function(event) return event.data.loan end, {
  LoanRequested = function(state) owe(state, "an answer") end,
  CopyLent = function(state) deliver(state, "an answer"); owe(state, "LoanStarted") end,
  LendingRefused = function(state) deliver(state, "an answer"); owe(state, "LoanRefused") end,
  LoanStarted = function(state) deliver(state, "LoanStarted") end,
  LoanRefused = function(state) deliver(state, "LoanRefused") end,
  LoanLost = function(state, event) owe(state, "CopyLost", event.data.copy) end,
  CopyLost = function(state, event) deliver(state, "CopyLost", event.data.copy) end,
  LoanReturned = function(state, event)
    owe(state, "CopyCheckedIn", event.data.copy, event.data.branch)
    if event.data.damaged then owe(state, "CopySentToRepair", event.data.copy) end
  end,
  CopyCheckedIn = function(state, event) deliver(state, "CopyCheckedIn", event.data.copy, event.data.branch) end,
  CopySentToRepair = function(state, event) deliver(state, "CopySentToRepair", event.data.copy) end,
})

-- Rules 18 and 19.
local function owe_fee(state, kind, cause, amount)
  if amount > 0 then owe(state, "fee", kind, cause, amount) end
end

ledger("fees_follow_causes", patron_of, {
  LoanRenewed = function(state, event) owe_fee(state, "overdue", event.data.loan, event.data.fine) end,
  LoanLost = function(state, event)
    owe_fee(state, "overdue", event.data.loan, event.data.fine)
    owe_fee(state, "replacement", event.data.loan, event.data.price)
    owe_fee(state, "processing", event.data.loan, 300)
  end,
  LoanReturned = function(state, event)
    local data = event.data
    owe_fee(state, "overdue", data.loan, data.fine)
    if data.damaged and not data.was_lost then owe_fee(state, "damage", data.loan, data.price // 4) end
    if data.was_lost and not data.damaged then owe(state, "FeeCancelled", data.loan) end
  end,
  HoldExpired = function(state, event) owe_fee(state, "no_show", event.data.hold, 100) end,
  FeeCharged = function(state, event)
    local data = event.data
    if data.kind == "manual" then return c.only_on_request(event) end
    deliver(state, "fee", data.kind, data.loan or data.hold or "without a cause", data.amount)
  end,
  FeeCancelled = function(state, event) deliver(state, "FeeCancelled", event.data.loan) end,
})

-- Rule 23.
local function tells(kind, subject)
  return function(state, event) owe(state, "notice", kind, event.data[subject]) end
end

local function told(state, event)
  if not c.is_requested(event) then deliver(state, "notice", event.data.kind, event.data.subject) end
end

ledger("notices_follow_causes", patron_of, {
  LoanDueSoon = tells("due_soon", "loan"),
  LoanOverdue = tells("overdue", "loan"),
  LoanRecalled = tells("recall", "loan"),
  LoanLost = tells("lost", "loan"),
  HoldReady = tells("hold_ready", "hold"),
  HoldExpired = tells("hold_expired", "hold"),
  PaymentSucceeded = tells("receipt", "payment"),
  NoticeQueued = told,
  NoticeSkipped = told,
})

-- Rule 3: the quota changes once at each end of a loan or a hold, and in the same commit.
local function owes_quota(change, kind)
  return function(state, event)
    if event.type == "LoanReturned" and event.data.was_lost then return end
    owe(state, change, kind, event.data.title, event.data.patron, c.cause_of(event))
  end
end

local function changes_quota(state, event)
  deliver(state, event.type, event.data.kind, event.data.title, event.data.patron, c.cause_of(event))
end

ledger("quota_follows_loans_and_holds", function(event) return event.data.hold or event.data.loan or event.data.id end, {
  LoanRequested = owes_quota("QuotaTaken", "loan"),
  LoanRefused = owes_quota("QuotaFreed", "loan"),
  LoanLost = owes_quota("QuotaFreed", "loan"),
  LoanReturned = owes_quota("QuotaFreed", "loan"),
  HoldPlaced = owes_quota("QuotaTaken", "hold"),
  HoldFulfilled = owes_quota("QuotaFreed", "hold"),
  HoldCancelled = owes_quota("QuotaFreed", "hold"),
  HoldExpired = owes_quota("QuotaFreed", "hold"),
  QuotaTaken = changes_quota,
  QuotaFreed = changes_quota,
})

-- Rule 10.
local function hold_ends(state, event) state.holds[event.data.hold] = nil end

bus:invariant("closed_patrons_have_no_holds", {
  by = patron_of,
  start = { holds = {}, closed = false },
  on = {
    PatronClosed = function(state) state.closed = true end,
    HoldPlaced = function(state, event) state.holds[event.data.hold] = true end,
    HoldFulfilled = hold_ends,
    HoldCancelled = hold_ends,
    HoldExpired = hold_ends,
  },
  at_rest = function(state) assert(not (state.closed and next(state.holds)), "is closed, and has an open hold") end,
})

-- Rule 25. A bounce may be handled after the address has changed, so it *must* flag only one that has stayed.
local function new_address(state, event)
  state.must_flag = state.must_flag and state.email == event.data.email
  state.email, state.flagged = event.data.email, false
end

bus:invariant("bounces_flag_addresses", {
  by = patron_of,
  start = { owed = {}, must_flag = false },
  on = {
    PatronRegistered = new_address,
    EmailChanged = new_address,
    NoticeBounced = function(state, event)
      owe(state, "a flag on", event.data.email)
      if event.data.email == state.email and not state.flagged then state.must_flag = true end
    end,
    EmailFlagged = function(state, event)
      local was_flagged = state.flagged
      state.flagged, state.must_flag = true, false
      assert(not was_flagged, "an address is flagged twice")
      c.has(event, { email = state.email })
      deliver(state, "a flag on", event.data.email)
    end,
  },
  at_rest = function(state) assert(not state.must_flag, "its address has bounced, and is not flagged") end,
})
