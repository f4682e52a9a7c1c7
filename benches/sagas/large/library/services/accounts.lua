-- Fees, credit, card payments and refunds.
bus:register("accounts")
bus:outside("gateway", { key_lifetime = 1e10 })
local web, store, provider, Patron = require "lib.web", require "lib.store", require "lib.provider", require "lib.patron"
local on, conflict, unknown = store.on, web.conflict, web.unknown

local PROCESSING_FEE, NO_SHOW_FEE = 300, 100
local AMOUNT = { amount = web.cents }

-- `direction` is what the event's amount does to the credit: 1, 0 or -1.
local function payment_becomes(status, direction)
  return function(account, e)
    account.payments[e.payment].status = status
    account.credit = account.credit + direction * e.amount
  end
end

local Account = store.define("account", "patron", function() return { credit = 0, fees = {}, ranks = 0, payments = {} } end, {
  FeeCharged = function(account, e)
    account.ranks = account.ranks + 1
    account.fees[e.fee] = { id = e.fee, rank = account.ranks, kind = e.kind, amount = e.amount, outstanding = e.amount, paid = 0 }
  end,
  FeePaid = function(account, e)
    local fee = account.fees[e.fee]
    fee.outstanding, fee.paid, account.credit = fee.outstanding - e.amount, fee.paid + e.amount, account.credit - e.amount
  end,
  FeeWaived = function(account, e)
    local fee = account.fees[e.fee]
    fee.outstanding = fee.outstanding - e.amount
  end,
  FeeCancelled = function(account, e) account.fees[e.fee].outstanding, account.credit = 0, account.credit + e.credited end,
  CashReceived = function(account, e) account.credit = account.credit + e.amount end,
  PaymentStarted = function(account, e) account.payments[e.payment] = { status = "pending", amount = e.amount } end,
  PaymentSucceeded = payment_becomes("succeeded", 1),
  PaymentDeclined = payment_becomes("declined", 0),
  RefundStarted = payment_becomes("refunding", -1),
  RefundSucceeded = payment_becomes("refunded", 0),
  RefundFailed = payment_becomes("refund_failed", 1),
})

local function balance(account)
  local sum = 0
  for _, fee in pairs(account.fees) do sum = sum + fee.outstanding end
  return sum
end

local function settle(account)
  for _, fee in ipairs(store.ranked(account.fees)) do
    local amount = math.min(account.credit, fee.outstanding)
    if amount > 0 then Account.record(account, "FeePaid", { fee = fee.id, amount = amount }) end
  end
end

local function account_route(method, path, checks, handler)
  web.route(method, "/accounts/{patron}" .. path, checks, function(args, body)
    if not Patron.find(args.patron) then return unknown("patron") end
    return handler(Account.find_or_new(args.patron), body, args)
  end)
end

account_route(GET, "", {}, function(account)
  local fees = json.list()
  for _, fee in ipairs(store.ranked(account.fees)) do
    table.insert(fees, { id = fee.id, kind = fee.kind, amount = fee.amount, outstanding = fee.outstanding })
  end
  return HTTP_OK, { balance = balance(account), credit = account.credit, fees = fees }
end)

-- Fees

local function charge(account, fee)
  if fee.amount == 0 then return end
  Account.record(account, "FeeCharged", fee)
  settle(account)
end

local function charge_loan(account, e, kind, amount)
  charge(account, { fee = e.loan .. "_" .. kind .. (e.period or ""), kind = kind, amount = amount, loan = e.loan })
end

on("LoanRenewed", function(e) charge_loan(Account.find_or_new(e.patron), e, "overdue", e.fine) end)

on("LoanLost", function(e)
  local account = Account.find_or_new(e.patron)
  charge_loan(account, e, "overdue", e.fine)
  charge_loan(account, e, "replacement", e.price)
  charge_loan(account, e, "processing", PROCESSING_FEE)
end)

on("LoanReturned", function(e)
  local account = Account.find_or_new(e.patron)
  if not e.was_lost then
    charge_loan(account, e, "overdue", e.fine)
    if e.damaged then charge_loan(account, e, "damage", e.price // 4) end
  elseif not e.damaged then
    local fee = account.fees[e.loan .. "_replacement"]
    Account.record(account, "FeeCancelled", { fee = fee.id, loan = e.loan, dropped = fee.outstanding, credited = fee.paid })
    settle(account)
  end
end)

on("HoldExpired", function(e)
  charge(Account.find_or_new(e.patron), { fee = e.hold .. "_no_show", kind = "no_show", amount = NO_SHOW_FEE, hold = e.hold })
end)

account_route(POST, "/fees", AMOUNT, function(account, body)
  local id = web.new_id("f")
  charge(account, { fee = id, kind = "manual", amount = body.amount })
  return HTTP_CREATED, { id = id }
end)

account_route(POST, "/fees/{fee}/waive", AMOUNT, function(account, body, args)
  local fee = account.fees[args.fee]
  if not fee then return unknown("fee") end
  if body.amount > fee.outstanding then return conflict("amount") end
  Account.record(account, "FeeWaived", { fee = fee.id, amount = body.amount })
  return HTTP_OK, { outstanding = fee.outstanding }
end)

-- Payments

account_route(POST, "/cash", AMOUNT, function(account, body)
  Account.record(account, "CashReceived", { amount = body.amount })
  settle(account)
  return HTTP_OK, { balance = balance(account), credit = account.credit }
end)

local function gateway(path, answer, if_accepted, if_refused)
  local send = provider.operation({ outside = "gateway", path = path, answer = answer, refusal = 402 }, function(request, accepted)
    local account = Account.find(request.patron)
    Account.record(account, accepted and if_accepted or if_refused, { payment = request.payment, amount = request.amount })
    settle(account)
  end)
  return function(account, payment, amount, card)
    send(Account.key(account.id), { reference = account.id .. "/" .. payment, patron = account.id, payment = payment, amount = amount, card = card })
  end
end

local charge_card = gateway("/charges", "ChargeAnswered", "PaymentSucceeded", "PaymentDeclined")
local refund_card = gateway("/refunds", "RefundAnswered", "RefundSucceeded", "RefundFailed")

account_route(POST, "/payments/{payment}", { amount = web.cents, card = web.address }, function(account, body, args)
  if not web.name(args.payment) then return web.invalid("payment") end
  if account.payments[args.payment] then return conflict("exists") end
  for _, payment in pairs(account.payments) do
    if payment.status == "pending" then return conflict("pending") end
  end
  if body.amount > balance(account) then return conflict("amount") end
  Account.record(account, "PaymentStarted", { payment = args.payment, amount = body.amount, card = body.card })
  charge_card(account, args.payment, body.amount, body.card)
  return HTTP_ACCEPTED
end)

account_route(POST, "/payments/{payment}/refund", {}, function(account, _, args)
  local payment = account.payments[args.payment]
  if not payment then return unknown("payment") end
  if payment.status ~= "succeeded" then return conflict("status") end
  if account.credit == 0 then return conflict("no_credit") end
  local amount = math.min(account.credit, payment.amount)
  Account.record(account, "RefundStarted", { payment = args.payment, amount = amount })
  refund_card(account, args.payment, amount)
  return HTTP_ACCEPTED, { amount = amount }
end)

account_route(GET, "/payments/{payment}", {}, function(account, _, args)
  local payment = account.payments[args.payment]
  if not payment then return unknown("payment") end
  return HTTP_OK, { status = payment.status, amount = payment.amount }
end)
