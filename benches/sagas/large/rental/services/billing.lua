-- Invoices, deposits, refunds and the customers' credit.
bus:register("billing")
bus:outside("gateway", { key_lifetime = 1e10 })
local app = require "lib.app"
local when, conflict, becomes = app.when, app.conflict, app.becomes
local Invoice, Deposit = app.stream("invoice"), app.stream("deposit")
local Account, Customer = app.stream("account"), app.stream("customer")

local AUTOMATIC_ATTEMPTS, RETRY_AFTER = 3, 3 * app.DAY

local function keep_card(c, e) c.card = e.card end
Customer.project({}, { CustomerRegistered = keep_card, CardChanged = keep_card })

Account.project({ credit = 0, debts = {} }, {
  CreditAdded = function(a, e) a.credit = a.credit + e.amount end,
  CreditSpent = function(a, e) a.credit = a.credit - e.amount end,
  DebtRecorded = function(a, e) a.debts[e.invoice] = true end,
  DebtCleared = function(a, e) a.debts[e.invoice] = nil end,
})

Deposit.project({}, { DepositRequested = app.begins("requested") })

Invoice.project({ paid = 0, by = { deposit = 0, credit = 0, card = 0, cash = 0 }, attempts = 0, refunded = 0, to_card = 0, refunds = 0 }, {
  InvoiceIssued = app.begins("open"),
  PaymentReceived = function(i, e) i.paid, i.by[e.method] = i.paid + e.amount, i.by[e.method] + e.amount end,
  ChargeStarted = function(i, e) i.status, i.attempts, i.charge = "open", e.attempt, e.charge end,
  InvoiceOverdue = function(i) i.status, i.is_debt = "overdue", true end,
  InvoicePaid = becomes("paid"),
  InvoiceVoided = becomes("void"),
  RefundGranted = function(i, e) i.refunds, i.refunded, i.to_card = i.refunds + 1, i.refunded + e.amount, i.to_card + e.to_card end,
})

local function heading(i)
  return { kind = i.kind, customer = i.customer, total = i.total, rental = i.rental, change = i.change, membership = i.membership, plan = i.plan, month = i.month }
end

local function add_credit(i, amount, reason, refund)
  if amount > 0 then Account.append(i.customer, "CreditAdded", { amount = amount, reason = reason, invoice = i.id, refund = refund }) end
end

-- Collecting

local function receive(i, method, amount)
  if amount == 0 then return end
  i.paid = i.paid + amount
  Invoice.append(i.id, "PaymentReceived", { method = method, amount = amount })
end

local function mark_paid(i)
  Invoice.append(i.id, "InvoicePaid", heading(i))
  if i.is_debt then
    Account.append(i.customer, "DebtCleared", { invoice = i.id })
    Invoice.forget(i.id, "RetryDue")
  end
end

local function declined(i)
  if i.kind ~= "final" then
    Invoice.append(i.id, "InvoiceVoided", heading(i))
    return add_credit(i, i.by.credit, "void")
  end
  Invoice.append(i.id, "InvoiceOverdue", heading(i))
  if not i.is_debt then Account.append(i.customer, "DebtRecorded", { invoice = i.id }) end
  if i.attempts < AUTOMATIC_ATTEMPTS then Invoice.remind(i.id, "RetryDue", { after = RETRY_AFTER }, { attempt = i.attempts }) end
end

local send_charge = Invoice.operation("gateway", "/charges", "ChargeAnswered", function(i, accepted, request)
  if not accepted then
    Invoice.append(i.id, "ChargeDeclined", { charge = request.reference })
    return declined(i)
  end
  receive(i, "card", request.amount)
  mark_paid(i)
end)

-- Takes what is due from the credit, and the rest from the card on file.
local function collect(i)
  local account = Account.load(i.customer)
  local credit = math.min(account and account.credit or 0, i.total - i.paid)
  if credit > 0 then Account.append(i.customer, "CreditSpent", { amount = credit, invoice = i.id }) end
  receive(i, "credit", credit)
  local due = i.total - i.paid
  if due == 0 then return mark_paid(i) end
  local attempt, card = i.attempts + 1, Customer.load(i.customer).card
  local charge = i.id .. "_c" .. attempt
  Invoice.append(i.id, "ChargeStarted", { charge = charge, attempt = attempt, amount = due, card = card })
  send_charge({ reference = charge, invoice = i.id, amount = due, card = card })
end

when("RetryDue", function(e)
  local i = Invoice.load(e.invoice)
  if i.status == "overdue" and i.attempts == e.attempt then collect(i) end
end)

Invoice.route(POST, "/invoices/{invoice}/retry", {}, function(i)
  if i.status ~= "overdue" then return conflict("status") end
  collect(i)
  return 202
end)

Invoice.route(POST, "/invoices/{invoice}/cash", { amount = app.money }, function(i, body)
  if i.status ~= "overdue" then return conflict("status") end
  local taken = math.min(body.amount, i.total - i.paid)
  receive(i, "cash", taken)
  add_credit(i, body.amount - taken, "overpayment")
  if i.paid == i.total then mark_paid(i) end
  return 200, { due = i.total - i.paid }
end)

-- Deposits

local send_hold = Deposit.operation("gateway", "/holds", "HoldAnswered", function(d, accepted)
  Deposit.append(d.id, accepted and "DepositHeld" or "DepositDeclined", { rental = d.rental, customer = d.customer, unit = d.unit, amount = d.amount })
end)

local send_settlement = Deposit.operation("gateway", "/settlements", "SettlementAnswered", function(d, accepted, request)
  local i, captured = Invoice.load(request.invoice), accepted and request.amount or 0
  Deposit.append(d.id, "DepositSettled", { rental = d.rental, invoice = i.id, captured = captured, released = d.amount - captured })
  receive(i, "deposit", captured)
  collect(i)
end)

when("DepositRequested", function(e)
  send_hold({ reference = e.deposit, deposit = e.deposit, amount = e.amount, card = Customer.load(e.customer).card })
end)

when("InvoiceIssued", function(e)
  if e.deposit then
    local amount = math.min(e.total, Deposit.load(e.deposit).amount)
    return send_settlement({ reference = e.deposit, deposit = e.deposit, invoice = e.invoice, amount = amount })
  end
  local i = heading(e)
  i.id, i.paid, i.attempts = e.invoice, 0, 0
  collect(i)
end)

-- Refunds

local send_refund = Invoice.operation("gateway", "/refunds", "RefundAnswered", function(i, accepted, request)
  Invoice.append(i.id, accepted and "RefundSent" or "RefundBounced", { refund = request.reference, amount = request.amount })
  if not accepted then add_credit(i, request.amount, "bounced", request.reference) end
end)

local function grant(i, amount, reason)
  local refund = i.id .. "_r" .. (i.refunds + 1)
  local to_card = math.min(amount, i.by.card - i.to_card)
  Invoice.append(i.id, "RefundGranted", { refund = refund, reason = reason, amount = amount, to_card = to_card, to_credit = amount - to_card })
  add_credit(i, amount - to_card, "refund", refund)
  if to_card > 0 then send_refund({ reference = refund, invoice = i.id, charge = i.charge, amount = to_card }) end
  return refund
end

when("RefundRequested", function(e)
  local i = Invoice.load(e.invoice)
  local amount = math.min(e.amount, i.total - i.refunded)
  if amount > 0 then grant(i, amount, e.reason) end
end)

Invoice.route(POST, "/invoices/{invoice}/refunds", { amount = app.money }, function(i, body)
  if i.status ~= "paid" then return conflict("status") end
  if body.amount > i.total - i.refunded then return conflict("amount") end
  return 202, { id = grant(i, body.amount, "goodwill") }
end)

Invoice.route(GET, "/invoices/{invoice}", {}, function(i)
  return 200, { status = i.status, kind = i.kind, total = i.total, paid = i.paid, refunded = i.refunded }
end)

-- Accounts

Customer.route(POST, "/accounts/{customer}/credit", { amount = app.money }, function(c, body)
  Account.append(c.id, "CreditAdded", { amount = body.amount, reason = "gift" })
  return 200
end)

Customer.route(GET, "/accounts/{customer}", {}, function(c)
  local account, debts = Account.load(c.id) or { credit = 0, debts = {} }, json.list()
  for invoice in pairs(account.debts) do table.insert(debts, invoice) end
  return 200, { credit = account.credit, debts = debts }
end)
