-- Expense claims, from the receipt to the reimbursement.
bus:register("expenses")
local office, Employee = require "lib.office", require "lib.people"
local serve, when, conflict = office.serve, office.when, office.conflict
local Claim, Receipt, Payout = office.stream("claim"), office.stream("receipt"), office.stream("payout")
local SINGLE_APPROVAL_LIMIT = 50000

Claim.project({}, {
  ClaimSubmitted = function(c, e)
    c.status, c.employee, c.department, c.receipt = "checking", e.employee, e.department, e.receipt
    c.claimed, c.amount = e.amount, e.amount
  end,
  ClaimOpened = function(c) c.status = "open" end,
  ClaimEndorsed = function(c, e) c.endorser, c.amount = e.approver, e.amount end,
  ClaimApproved = function(c, e) c.status, c.amount, c.payout = "approved", e.amount, e.payout end,
  ClaimPaid = function(c) c.status = "paid" end,
  ClaimClosed = function(c, e) c.status = e.reason end,
})

Receipt.project({}, {
  ReceiptUsed = function(r) r.is_used = true end,
  ReceiptFreed = function(r) r.is_used = false end,
})

local function close(id, claim, reason)
  Claim.record(id, "ClaimClosed", { department = claim.department, reason = reason })
  Receipt.notify(claim.receipt, "ReceiptFreed", { claim = id })
end

Employee.serve("POST /employees/{employee}/claims", function(employee, person, body)
  if not (office.is_money(body.amount) and office.is_name(body.receipt)) then return 400 end
  if person.last_day then return conflict("terminated") end
  local receipt = Receipt.load(body.receipt)
  if receipt and receipt.is_used then return conflict("receipt") end
  local id = office.id("clm")
  Claim.record(id, "ClaimSubmitted", { employee = employee, department = person.department, amount = body.amount, receipt = body.receipt })
  Receipt.record(body.receipt, "ReceiptUsed", { claim = id })
  return 201, { id = id }
end)

when("BudgetChecked", function(e)
  local claim = Claim.load(e.claim)
  if claim.status ~= "checking" then return end
  if not e.covered then return close(e.claim, claim, "over_budget") end
  Claim.record(e.claim, "ClaimOpened", {})
  Claim.remind(e.claim, "ClaimDue", 14, {})
end)

serve("POST /claims/{claim}/decision", function(params, body)
  if type(body.approve) ~= "boolean" or body.amount ~= nil and not office.is_money(body.amount) then return 400 end
  local id, claim = params.claim, Claim.load(params.claim)
  if not claim then return 404 end
  local barred = Employee.bars(body.approver, claim.employee)
  if barred then return barred end
  if claim.status ~= "open" then return conflict("status") end
  if not body.approve then
    close(id, claim, "rejected")
    return 200, {}
  end
  local amount = body.amount or claim.amount
  if amount > claim.amount then return conflict("amount") end
  if body.approver == claim.endorser then return 403 end
  if amount > SINGLE_APPROVAL_LIMIT and not claim.endorser then
    Claim.record(id, "ClaimEndorsed", { approver = body.approver, amount = amount })
    return 200, {}
  end
  local payout = office.id("po")
  Claim.record(id, "ClaimApproved", { department = claim.department, approver = body.approver, amount = amount, payout = payout })
  Payout.notify(payout, "PayoutRequested", { employee = claim.employee, kind = "claim", source = id, amount = amount })
  return 200, { payout = payout }
end)

serve("POST /claims/{claim}/withdraw", function(params)
  local claim = Claim.load(params.claim)
  if not claim then return 404 end
  if claim.status ~= "checking" and claim.status ~= "open" then return conflict("status") end
  close(params.claim, claim, "withdrawn")
  return 200
end)

serve("GET /claims/{claim}", function(params)
  local claim = Claim.load(params.claim)
  if not claim then return 404 end
  return 200, { status = claim.status, claimed = claim.claimed, amount = claim.amount, payout = claim.payout }
end)

when("ClaimDue", function(e)
  local claim = Claim.load(e.claim)
  if claim.status == "open" then close(e.claim, claim, "lapsed") end
end)

when("PayoutSettled", function(e)
  if e.kind ~= "claim" then return end
  local claim = Claim.load(e.source)
  Claim.record(e.source, "ClaimPaid", { department = claim.department, amount = claim.amount })
end)

when("PayoutAbandoned", function(e)
  if e.kind == "claim" then close(e.source, Claim.load(e.source), "abandoned") end
end)
