-- Fees, credit, payments and refunds: rules 19 to 22.
local c = require("common")

local M = { events = {}, routes = {} }
local on = {}

local function filled(account)
  account.credit, account.fees, account.payments = account.credit or 0, account.fees or {}, account.payments or {}
  return account
end

local function balance(account)
  local sum = 0
  for _, fee in ipairs(account.fees or {}) do sum = sum + fee.outstanding end
  return sum
end

function M.balance_of(states, patron) return balance(states:get("account-" .. patron) or {}) end

local function first_fee(account, matches)
  for _, fee in ipairs(account.fees) do
    if matches(fee) then return fee end
  end
end

local function fee_by_id(account, id) return first_fee(account, function(fee) return fee.id == id end) end

local function has_pending(account)
  for _, payment in pairs(account.payments) do
    if payment.status == "pending" then return true end
  end
  return false
end

-- Rule 20.
local function unsettled(account)
  if (account.credit or 0) > 0 and balance(account) > 0 then return "a commit leaves both credit and a balance" end
end

local function comes_in(account, amount) filled(account).credit = account.credit + amount end

function on.FeeCharged(account, event)
  local data = event.data
  assert(not fee_by_id(filled(account), data.fee), "two fees have one id")
  table.insert(account.fees,
    { id = data.fee, kind = data.kind, loan = data.loan, amount = data.amount, outstanding = data.amount, paid = 0 })
end

-- Rule 20: credit pays the oldest fee, as far as it goes.
function on.FeePaid(account, event)
  local fee = assert(first_fee(filled(account), function(fee) return fee.outstanding > 0 end), "nothing is owed")
  local amount = math.min(account.credit, fee.outstanding)
  fee.outstanding, fee.paid, account.credit = fee.outstanding - amount, fee.paid + amount, account.credit - amount
  assert(amount > 0, "a fee is paid without credit")
  c.has(event, { fee = fee.id, amount = amount })
end

function on.FeeWaived(account, event)
  local fee = assert(fee_by_id(filled(account), event.data.fee), "an unknown fee is waived")
  fee.outstanding = fee.outstanding - event.data.amount
  assert(fee.outstanding >= 0, "more is waived than is outstanding")
end

-- Rule 19.
function on.FeeCancelled(account, event)
  local fee = assert(fee_by_id(filled(account), event.data.fee), "an unknown fee is cancelled")
  local expected = { loan = fee.loan, dropped = fee.outstanding, credited = fee.paid }
  comes_in(account, fee.paid)
  fee.outstanding, fee.paid = 0, 0
  c.same(fee.kind, "replacement", "the kind of the cancelled fee")
  c.has(event, expected)
end

function on.CashReceived(account, event) comes_in(account, event.data.amount) end

function on.PaymentStarted(account, event)
  filled(account).payments[event.data.payment] = { status = "pending", amount = event.data.amount }
end

local function move_payment(account, event, from, to)
  local payment = assert(filled(account).payments[event.data.payment], event.type .. " of an unknown payment")
  local was = payment.status
  payment.status = to
  c.same(was, from, "the status before " .. event.type)
  return payment
end

-- Rule 21.
function on.PaymentSucceeded(account, event)
  comes_in(account, event.data.amount)
  c.has(event, { amount = move_payment(account, event, "pending", "succeeded").amount })
end

function on.PaymentDeclined(account, event)
  c.has(event, { amount = move_payment(account, event, "pending", "declined").amount })
end

-- Rule 22.
function on.RefundStarted(account, event)
  comes_in(account, -event.data.amount)
  move_payment(account, event, "succeeded", "refunding").refund = event.data.amount
end

function on.RefundSucceeded(account, event)
  c.has(event, { amount = move_payment(account, event, "refunding", "refunded").refund })
end

function on.RefundFailed(account, event)
  comes_in(account, event.data.amount)
  c.has(event, { amount = move_payment(account, event, "refunding", "refund_failed").refund })
end

M.on = c.in_whole_commits(on, unsettled, function() return false end)

function M.at_rest(account)
  assert(not unsettled(account), unsettled(account))
  for id, payment in pairs(account.payments) do
    assert(payment.status ~= "pending" and payment.status ~= "refunding", id .. " stays " .. payment.status)
  end
end

local function account_route(route, rule)
  M.routes[route] = function(states, request, patron, id)
    c.find(states, request, "patron", patron)
    local key = "account-" .. patron
    rule(request, filled(states:get(key) or {}), key, id)
  end
end

account_route("POST /accounts/{patron}/fees", function(request, _, key)
  c.valid(request, c.is_money(request.body.amount))
  local charged = request:emits("FeeCharged", key, { kind = "manual", amount = request.body.amount })
  request:shows({ id = charged.data.fee })
  c.succeeds(request, 201)
end)

account_route("POST /accounts/{patron}/fees/{fee}/waive", function(request, account, key, id)
  local fee, amount = c.known(request, fee_by_id(account, id), "fee"), request.body.amount
  c.valid(request, c.is_money(amount))
  c.conflict_if(request, amount > fee.outstanding, "amount")
  request:emits("FeeWaived", key, { fee = id, amount = amount })
  request:shows({ outstanding = fee.outstanding - amount })
  c.succeeds(request, 200)
end)

account_route("POST /accounts/{patron}/cash", function(request, account, key)
  local amount = request.body.amount
  c.valid(request, c.is_money(amount))
  request:emits("CashReceived", key, { amount = amount })
  local owed = balance(account) - account.credit - amount
  request:shows({ balance = math.max(owed, 0), credit = math.max(-owed, 0) })
  c.succeeds(request, 200)
end)

account_route("POST /accounts/{patron}/payments/{payment}", function(request, account, key, id)
  local body = request.body
  c.valid(request, c.is_name(id) and c.is_money(body.amount) and c.is_text(body.card))
  c.conflict_if(request, account.payments[id], "exists")
  c.conflict_if(request, has_pending(account), "pending")
  c.conflict_if(request, body.amount > balance(account), "amount")
  request:emits("PaymentStarted", key, { payment = id, amount = body.amount, card = body.card })
  c.succeeds(request, 202)
end)

account_route("POST /accounts/{patron}/payments/{payment}/refund", function(request, account, key, id)
  local payment = c.known(request, account.payments[id], "payment")
  c.needs_status(request, payment, "succeeded")
  c.conflict_if(request, account.credit == 0, "no_credit")
  local amount = math.min(account.credit, payment.amount)
  request:emits("RefundStarted", key, { payment = id, amount = amount })
  request:shows({ amount = amount })
  c.succeeds(request, 202)
end)

account_route("GET /accounts/{patron}/payments/{payment}", function(request, account, _, id)
  local payment = c.known(request, account.payments[id], "payment")
  c.shows(request, { status = payment.status, amount = payment.amount })
end)

account_route("GET /accounts/{patron}", function(request, account)
  local fees = {}
  for i, fee in ipairs(account.fees) do
    fees[i] = { id = fee.id, kind = fee.kind, amount = fee.amount, outstanding = fee.outstanding }
  end
  c.shows(request, { balance = balance(account), credit = account.credit, fees = fees })
end)

return M
