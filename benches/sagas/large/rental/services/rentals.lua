-- A rental, from its reservation to its final invoice.
bus:register("rentals")
local app = require "lib.app"
local when, conflict, becomes, DAY = app.when, app.conflict, app.becomes, app.DAY
local Rental, Model, Customer = app.stream("rental"), app.stream("model"), app.stream("customer")
local Promo, Account, Invoice, Deposit = app.stream("promo"), app.stream("account"), app.stream("invoice"), app.stream("deposit")

local COVER_PER_DAY, KM_PER_DAY, PER_EXTRA_KM, LONGEST, HOLD = 500, 100, 20, 30, 2 * 3600
local CANCELLABLE = { requested = true, waiting = true, held = true, paying = true, confirmed = true }

Model.project({}, {
  ModelCreated = function(m, e) m.rate, m.security = e.rate, e.security end,
  RateChanged = function(m, e) m.rate = e.rate end,
})

Customer.project({}, {
  CustomerRegistered = function(c) c.percent = 0 end,
  MonthStarted = function(c, e) c.percent = e.percent end,
  MembershipEnded = function(c) c.percent = 0 end,
})

Account.project({ debts = {} }, {
  DebtRecorded = function(a, e) a.debts[e.invoice] = true end,
  DebtCleared = function(a, e) a.debts[e.invoice] = nil end,
})

Promo.project({}, {
  PromoCreated = function(p, e) p.amount, p.left = e.amount, e.uses end,
  PromoRedeemed = function(p) p.left = p.left - 1 end,
  PromoReturned = function(p) p.left = p.left + 1 end,
})

Rental.project({}, {
  RentalRequested = app.begins("requested"),
  RentalWaitlisted = becomes("waiting"),
  RentalHeld = becomes("held"),
  ConfirmationStarted = function(r, e) r.status, r.invoice = "paying", e.invoice end,
  ConfirmationFailed = becomes("held"),
  RentalConfirmed = becomes("confirmed"),
  RentalCancelled = becomes("cancelled"),
  ChangeRequested = function(r, e) r.change = { id = e.change, kind = e.kind, from = e.from, to = e.to, price = e.price } end,
  ChangeApplied = function(r, e) r.from, r.to, r.change = e.from, e.to, nil end,
  ChangeFailed = function(r) r.change = nil end,
  PickupStarted = function(r, e) r.status, r.deposit = "picking_up", e.deposit end,
  PickupFailed = becomes("confirmed"),
  PickedUp = function(r, e) r.status, r.unit = "active", e.unit end,
  Returned = function(r, e) r.status, r.charges = "returned", e.late_fee + e.km_fee end,
  RentalClosed = becomes("closed"),
})

-- What belongs to a rental, for display only.
bus:add_rebuild_handler("ClaimOpened", function(_, _, _, e) redis:set("claim-of:" .. e.rental, e.claim) end)
bus:add_rebuild_handler("RepairOpened", function(_, _, _, e) redis:set("repair-of:" .. e.rental, e.repair) end)
bus:add_rebuild_handler("InvoiceIssued", function(_, _, _, e)
  if e.kind == "final" then redis:set("final-of:" .. e.rental, e.invoice) end
end)

local function record(r, event_type, data)
  data = data or {}
  data.customer, data.model = r.customer, r.model
  Rental.append(r.id, event_type, data)
end

local function bill(r, invoice, data)
  data.rental, data.customer = r.id, r.customer
  Invoice.append(invoice, "InvoiceIssued", data)
end

local function refund(r, invoice, amount, reason)
  if amount > 0 then Invoice.append(invoice, "RefundRequested", { rental = r.id, amount = amount, reason = reason }) end
end

local function expect_pickup(id, from) Rental.remind(id, "PickupDue", { at = (from + 2) * DAY }, { from = from }) end

local function expect_return(id, to) Rental.remind(id, "ReturnDue", { at = (to + 1) * DAY }, { to = to }) end

local function fail_change(r, reason)
  record(r, "ChangeFailed", { change = r.change.id, kind = r.change.kind, reason = reason, from = r.from, to = r.to })
end

local function cancel(r, reason)
  local fee, today = 0, app.today()
  if r.change then fail_change(r, "ended") end
  if r.status == "confirmed" and (reason == "no_show" or r.from - today < 2) then fee = math.min(r.daily, r.price) end
  record(r, "RentalCancelled", { reason = reason, fee = fee, day = today })
  if r.status == "confirmed" then refund(r, r.invoice, r.price - fee, "cancellation") end
  if r.promo then Promo.append(r.promo, "PromoReturned", { rental = r.id }) end
  Rental.forget(r.id, "HoldDue")
  Rental.forget(r.id, "PickupDue")
end

-- Reservations

app.route(POST, "/rentals", {
  customer = app.name, model = app.name, starts_in = app.int(0, 90), days = app.int(1, LONGEST),
  cover = app.flag, waitlist = app.flag, promo = app.optional(app.name),
}, function(body)
  local customer, model, account = Customer.load(body.customer), Model.load(body.model), Account.load(body.customer)
  local promo = body.promo and Promo.load(body.promo)
  if not customer then return 404, { error = "customer" } end
  if not model then return 404, { error = "model" } end
  if body.promo and not promo then return 404, { error = "promo" } end
  if account and next(account.debts) then return conflict("debt") end
  if promo and promo.left < 1 then return conflict("promo") end

  local id, from = app.id("r"), app.today() + body.starts_in
  local daily = model.rate - model.rate * customer.percent // 100 + (body.cover and COVER_PER_DAY or 0)
  local discount = promo and math.min(promo.amount, daily * body.days) or 0
  local price = daily * body.days - discount
  Rental.append(id, "RentalRequested", {
    customer = customer.id, model = model.id, from = from, to = from + body.days, cover = body.cover or false, waitlist = body.waitlist or false,
    rate = model.rate, percent = customer.percent, daily = daily, promo = body.promo, discount = discount, price = price, security = model.security,
  })
  if promo then Promo.append(promo.id, "PromoRedeemed", { rental = id }) end
  return 202, { id = id, price = price }
end)

when("SlotHeld", function(e)
  local r = Rental.load(e.rental)
  if r.status ~= "requested" and r.status ~= "waiting" then return end
  record(r, "RentalHeld")
  Rental.remind(r.id, "HoldDue", { after = HOLD })
end)

when("QueueJoined", function(e)
  local r = Rental.load(e.rental)
  if r.status ~= "requested" then return end
  record(r, "RentalWaitlisted")
  expect_pickup(r.id, r.from)
end)

when("SlotRefused", function(e)
  local r = Rental.load(e.rental)
  if r.status == "requested" then cancel(r, "unavailable") end
end)

when("HoldDue", function(e)
  local r = Rental.load(e.rental)
  if r.status == "held" or r.status == "paying" then cancel(r, "expired") end
end)

when("PickupDue", function(e)
  local r = Rental.load(e.rental)
  if e.from ~= r.from then return end
  if r.status == "waiting" then cancel(r, "unavailable") end
  if r.status == "confirmed" then cancel(r, "no_show") end
end)

Rental.route(POST, "/rentals/{rental}/confirm", {}, function(r)
  if r.status ~= "held" then return conflict("status") end
  local invoice = app.id("i")
  record(r, "ConfirmationStarted", { invoice = invoice })
  bill(r, invoice, { kind = "booking", total = r.price })
  return 202, { invoice = invoice }
end)

Rental.route(POST, "/rentals/{rental}/cancel", {}, function(r)
  if not CANCELLABLE[r.status] then return conflict("status") end
  cancel(r, "customer")
  return 200
end)

Rental.route(GET, "/rentals/{rental}", {}, function(r)
  return 200, {
    status = r.status, from = r.from, to = r.to, daily = r.daily, price = r.price, unit = r.unit,
    claim = redis:get("claim-of:" .. r.id), repair = redis:get("repair-of:" .. r.id), final_invoice = redis:get("final-of:" .. r.id),
  }
end)

-- Moves and extensions

local function request_change(r, kind, from, to, price)
  if r.change then return conflict("changing") end
  local id = app.id("c")
  record(r, "ChangeRequested", { change = id, kind = kind, from = from, to = to, price = price })
  return 202, { id = id }
end

local function apply_change(r)
  local change = r.change
  record(r, "ChangeApplied", { change = change.id, kind = change.kind, from = change.from, to = change.to, price = change.price })
  if change.kind == "move" then expect_pickup(r.id, change.from) else expect_return(r.id, change.to) end
end

Rental.route(POST, "/rentals/{rental}/move", { starts_in = app.int(0, 90) }, function(r, body)
  if r.status ~= "confirmed" then return conflict("status") end
  local from = app.today() + body.starts_in
  if from == r.from then return conflict("unchanged") end
  return request_change(r, "move", from, from + r.to - r.from, 0)
end)

Rental.route(POST, "/rentals/{rental}/extend", { days = app.int(1, LONGEST) }, function(r, body)
  if r.status ~= "active" then return conflict("status") end
  if r.to + body.days - r.from > LONGEST then return conflict("too_long") end
  return request_change(r, "extension", r.from, r.to + body.days, body.days * r.daily)
end)

when("SlotChanged", function(e)
  local r = Rental.load(e.rental)
  if not r.change then return end
  if r.change.kind == "move" then return apply_change(r) end
  bill(r, "i" .. e.change, { kind = "extension", total = r.change.price, change = e.change })
end)

when("SlotChangeRefused", function(e)
  local r = Rental.load(e.rental)
  if r.change then fail_change(r, "unavailable") end
end)

-- Pick-up

local function fail_pickup(r, reason, unit)
  record(r, "PickupFailed", { reason = reason, unit = unit })
  expect_pickup(r.id, r.from)
end

Rental.route(POST, "/rentals/{rental}/pickup", {}, function(r)
  if r.status ~= "confirmed" then return conflict("status") end
  if r.change then return conflict("changing") end
  if app.today() < r.from then return conflict("too_early") end
  record(r, "PickupStarted", { deposit = app.id("d"), day = app.today() })
  return 202
end)

when("NoUnitReady", function(e) fail_pickup(Rental.load(e.rental), "no_unit") end)

when("UnitAssigned", function(e)
  local r = Rental.load(e.rental)
  Deposit.append(r.deposit, "DepositRequested", { rental = r.id, customer = r.customer, unit = e.unit, amount = r.security })
end)

when("DepositDeclined", function(e) fail_pickup(Rental.load(e.rental), "deposit", e.unit) end)

when("DepositHeld", function(e)
  local r = Rental.load(e.rental)
  record(r, "PickedUp", { unit = e.unit, deposit = e.deposit })
  Rental.forget(r.id, "PickupDue")
  expect_return(r.id, r.to)
end)

-- Return

local function bill_finally(r, total) bill(r, "i" .. r.id, { kind = "final", total = total, deposit = r.deposit }) end

when("ReturnDue", function(e)
  local r = Rental.load(e.rental)
  if r.status == "active" and e.to == r.to then record(r, "RentalOverdue", { to = r.to }) end
end)

Rental.route(POST, "/rentals/{rental}/return", { km = app.int(0, 20000), damaged = app.flag }, function(r, body)
  if r.status ~= "active" then return conflict("status") end
  if r.change then fail_change(r, "ended") end
  local today = app.today()
  local late_fee = math.max(0, today - r.to) * 2 * r.rate
  local km_fee = math.max(0, body.km - (r.to - r.from) * KM_PER_DAY) * PER_EXTRA_KM
  record(r, "Returned", {
    unit = r.unit, day = today, km = body.km, late_fee = late_fee, km_fee = km_fee, damaged = body.damaged or false, cover = r.cover,
  })
  Rental.forget(r.id, "ReturnDue")
  if not body.damaged then bill_finally(r, late_fee + km_fee) end
  return 200, { late_fee = late_fee, km_fee = km_fee }
end)

when("ClaimClosed", function(e)
  local r = Rental.load(e.rental)
  bill_finally(r, r.charges + e.owed)
end)

-- What became of our invoices

when("InvoicePaid", function(e)
  if not e.rental then return end
  local r = Rental.load(e.rental)
  if e.kind == "final" then
    record(r, "RentalClosed")
  elseif e.kind == "booking" and r.status == "paying" then
    record(r, "RentalConfirmed", { invoice = e.invoice })
    Rental.forget(r.id, "HoldDue")
    expect_pickup(r.id, r.from)
  elseif e.kind == "extension" and r.change then
    apply_change(r)
  else
    refund(r, e.invoice, e.total, "too_late")
  end
end)

when("InvoiceVoided", function(e)
  if not e.rental then return end
  local r = Rental.load(e.rental)
  if e.kind == "booking" and r.status == "paying" then record(r, "ConfirmationFailed", { invoice = e.invoice }) end
  if e.kind == "extension" and r.change then fail_change(r, "payment") end
end)
