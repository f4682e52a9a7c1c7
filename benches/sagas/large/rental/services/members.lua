-- Customers, their memberships, and promotion codes.
bus:register("members")
local app = require "lib.app"
local when, conflict = app.when, app.conflict
local Customer, Invoice, Promo = app.stream("customer"), app.stream("invoice"), app.stream("promo")

local PLANS = { plus = { fee = 900, percent = 10 }, pro = { fee = 2500, percent = 25 } }
local MONTH = 30 * app.DAY

Customer.project({}, {
  CustomerRegistered = function(c, e) c.card = e.card end,
  CardChanged = function(c, e) c.card = e.card end,
  MembershipRequested = function(c, e) c.membership = { id = e.membership, plan = e.plan, months = e.months, month = 0, notice = false } end,
  MonthStarted = function(c, e) c.membership.month = e.month end,
  PlanChanged = function(c, e) c.membership.plan = e.plan end,
  NoticeGiven = function(c) c.membership.notice = true end,
  MembershipEnded = function(c) c.membership = nil end,
})

Promo.project({}, { PromoCreated = app.begins("open") })

local function is_plan(value) return PLANS[value] ~= nil end

local function bill(customer, membership, plan, month)
  local invoice = membership .. "_" .. month
  Invoice.append(invoice, "InvoiceIssued", {
    kind = "membership", customer = customer, total = PLANS[plan].fee, membership = membership, plan = plan, month = month,
  })
  return invoice
end

local function finish(c, reason)
  Customer.append(c.id, "MembershipEnded", { membership = c.membership.id, reason = reason })
end

app.route(POST, "/customers/{customer}", { card = app.name }, function(body, args)
  if not app.name(args.customer) then return 400, { error = "customer" } end
  if Customer.load(args.customer) then return conflict("exists") end
  Customer.append(args.customer, "CustomerRegistered", { card = body.card })
  return 201
end)

Customer.route(PUT, "/customers/{customer}/card", { card = app.name }, function(c, body)
  Customer.append(c.id, "CardChanged", { card = body.card })
  return 200
end)

Customer.route(POST, "/customers/{customer}/membership", { plan = is_plan, months = app.int(1, 6) }, function(c, body)
  if c.membership then return conflict("exists") end
  local id = app.id("m")
  Customer.append(c.id, "MembershipRequested", { membership = id, plan = body.plan, months = body.months })
  return 202, { id = id, invoice = bill(c.id, id, body.plan, 1) }
end)

Customer.route(PUT, "/customers/{customer}/membership", { plan = is_plan }, function(c, body)
  if not c.membership or c.membership.notice then return conflict("status") end
  Customer.append(c.id, "PlanChanged", { membership = c.membership.id, plan = body.plan })
  return 200
end)

Customer.route(POST, "/customers/{customer}/membership/cancel", {}, function(c)
  if not c.membership or c.membership.notice then return conflict("status") end
  Customer.append(c.id, "NoticeGiven", { membership = c.membership.id })
  return 200
end)

app.route(POST, "/promos/{promo}", { amount = app.money, uses = app.int(1, 1000) }, function(body, args)
  if not app.name(args.promo) then return 400, { error = "promo" } end
  if Promo.load(args.promo) then return conflict("exists") end
  Promo.append(args.promo, "PromoCreated", { amount = body.amount, uses = body.uses })
  return 201
end)

when("InvoicePaid", function(e)
  if e.kind ~= "membership" then return end
  Customer.append(e.customer, "MonthStarted", { membership = e.membership, month = e.month, plan = e.plan, percent = PLANS[e.plan].percent })
  Customer.remind(e.customer, "RenewalDue", { after = MONTH })
end)

when("InvoiceVoided", function(e)
  if e.kind == "membership" then finish(Customer.load(e.customer), "payment") end
end)

when("RenewalDue", function(e)
  local c = Customer.load(e.customer)
  local m = c.membership
  if m.notice then return finish(c, "notice") end
  if m.month >= m.months then return finish(c, "term") end
  bill(c.id, m.id, m.plan, m.month + 1)
end)
