-- The rules of API.md. Those that span several keys query the whole log at the end of a run.
local min, max, floor = math.min, math.max, math.floor
local function eq(got, want, what)
  assert(got == want, what .. " is " .. tostring(got) .. ", expected " .. tostring(want))
end
local function size(t) local n = 0; for _ in pairs(t) do n = n + 1 end; return n end

-- Queries on the events before number `limit`. `types` is separated by spaces, and `where` has fields of the data.
local function view(index, limit)
  local log = {}
  function log.all(types, where)
    local found = {}
    for name in types:gmatch("%S+") do
      for _, e in ipairs(index[name] or {}) do
        if e.n >= limit then break end
        local fits = true
        for k, v in pairs(where) do if e[k] ~= v then fits = false; break end end
        if fits then found[#found + 1] = e end
      end
    end
    table.sort(found, function(a, b) return a.n < b.n end)
    return found
  end
  function log.last(types, where) local l = log.all(types, where); return l[#l] end
  function log.count(types, where) return #log.all(types, where) end
  function log.sum(types, where, field)
    local sum = 0
    for _, e in ipairs(log.all(types, where)) do sum = sum + e[field or "amount"] end
    return sum
  end
  return log
end
local function indexed(events)
  local index = {}
  for n, event in ipairs(events) do
    local e = {}
    if type(event.data) == "table" then for k, v in pairs(event.data) do e[k] = v end end
    e.n, e.type, e.key, e.time = n, event.type, event.key, event.timestamp
    index[e.type] = index[e.type] or {}
    table.insert(index[e.type], e)
  end
  return index
end
-- Calls check(event, the log before it, the whole log, mocks) for each event of these types.
local function rule(name, types, check)
  bus:at_the_end(name, function(events, _, mocks)
    local index = indexed(events)
    local log = view(index, math.huge)
    for _, e in ipairs(log.all(types, {})) do
      local ok, why = pcall(check, e, view(index, e.n), log, mocks)
      assert(ok, e.key .. " " .. e.type .. ": " .. tostring(why))
    end
  end)
end
-- Calls check(id in the path, body, the whole log, response) for each final read or successful write of such a path.
local function answers(name, method, pattern, check)
  bus:at_the_end(name, function(events, responses)
    local log = view(indexed(events), math.huge)
    for _, r in ipairs(responses) do
      local id = r.path:match(pattern)
      if id and r.method == method and r.status < 300 and (method ~= "GET" or r.at_the_end) then
        local ok, why = pcall(check, id, r.body, log, r)
        assert(ok, r.path .. ": " .. tostring(why))
      end
    end
  end)
end
-- What a provider has done, once for each reference: the sum of the amounts, and the requests.
local function done(calls, path, field, id)
  local seen, sum, list = {}, 0, {}
  for _, c in ipairs(calls or {}) do
    if c.path == path and c.effect ~= "refused" and c.sent[field] == id and not seen[c.sent.reference] then
      seen[c.sent.reference] = true
      sum, list[#list + 1] = sum + (path == "/filings" and 0 or c.sent.amount), c.sent
    end
  end
  return sum, list
end
-- A timer's effect does not come early. The slack allows for wrong clocks.
local function waited(e, since, days) assert(e.time - since.time >= days * 86400000 * 0.75, "comes too early") end

bus:workflow("rental", { begins = "RentalRequested", ends = { "RentalClosed", "RentalCancelled" },
  waits_after = { "RentalOverdue", "Returned" }, next = {
    RentalRequested = { "RentalHeld", "RentalWaitlisted", "RentalCancelled" },
    RentalWaitlisted = { "RentalHeld", "RentalCancelled" },
    RentalHeld = { "ConfirmationStarted", "RentalCancelled" },
    ConfirmationStarted = { "ConfirmationFailed", "RentalConfirmed", "RentalCancelled" },
    ConfirmationFailed = { "ConfirmationStarted", "RentalCancelled" },
    RentalConfirmed = { "PickupStarted", "RentalCancelled" },
    PickupStarted = { "PickedUp", "PickupFailed" }, PickupFailed = { "PickupStarted", "RentalCancelled" },
    PickedUp = { "RentalOverdue", "Returned" }, RentalOverdue = { "RentalOverdue", "Returned" }, Returned = "RentalClosed" } })
bus:workflow("change", { by = function(e) return e.data.change end, begins = "ChangeRequested", ends = { "ChangeApplied", "ChangeFailed" } })
bus:workflow("invoice", { begins = "InvoiceIssued", ends = { "InvoicePaid", "InvoiceVoided" }, waits_after = "InvoiceOverdue",
  next = { ChargeStarted = { "ChargeDeclined", "InvoicePaid" }, ChargeDeclined = { "InvoiceVoided", "InvoiceOverdue" } } })
bus:workflow("deposit", { begins = "DepositRequested", ends = { "DepositDeclined", "DepositSettled" }, waits_after = "DepositHeld", next = { DepositHeld = "DepositSettled" } })
bus:workflow("claim", { begins = "ClaimOpened", ends = "ClaimClosed", waits_after = "CaseRegistered", next = {
  ClaimOpened = { "ClaimAssessed", "ClaimClosed" }, ClaimDisputed = { "ClaimAssessed", "ClaimClosed" },
  ClaimAssessed = { "ClaimDisputed", "ClaimFiled", "ClaimClosed" }, ClaimFiled = { "CaseRegistered", "ClaimClosed" }, CaseRegistered = "ClaimClosed" } })
bus:workflow("membership", { by = function(e) return e.data.membership end, begins = "MembershipRequested", ends = "MembershipEnded",
  next = { NoticeGiven = { "MonthStarted", "MembershipEnded" }, PlanChanged = { "PlanChanged", "NoticeGiven", "MonthStarted", "MembershipEnded" } } })
rule("once_per_key", "ModelCreated CustomerRegistered PromoCreated RepairOpened RepairClosed ClaimDisputed InvoiceIssued DepositRequested", function(e, past)
  assert(not past.last(e.type, { key = e.key }), "comes twice")
end)

-- Fleet
local function fits(s, rental, d)
  for day = d.from, d.to - 1 do
    local n = 0
    for r, slot in pairs(s.slots) do if r ~= rental and slot.from <= day and day < slot.to then n = n + 1 end end
    if n >= s.capacity then return false end
  end
  return true
end
local function take(s, e)
  local d = e.data
  s.slots[d.rental] = { from = d.from, to = d.to }
  assert(fits(s, d.rental, d), "is overbooked")
end
local function retake(s, e) assert(s.slots[e.data.rental], "changes no slot"); take(s, e) end
local function full(s, e) assert(not fits(s, e.data.rental, e.data), "refuses days that are free") end
local function none_fits(s, before)
  for r, q in pairs(s.queue) do assert(q.version >= before or not fits(s, r, q), r .. " fits and still waits") end
end
bus:invariant("calendar", { start = { capacity = 0, slots = {}, queue = {} }, on = {
  UnitAdded = function(s) s.capacity = s.capacity + 1 end,
  UnitRetired = function(s)
    s.capacity = s.capacity - 1
    for r, slot in pairs(s.slots) do assert(fits(s, r, slot), "retires a booked unit") end
  end,
  SlotHeld = function(s, e)
    local r = e.data.rental
    assert(not s.slots[r], "holds a second slot")
    none_fits(s, (s.queue[r] or e).version)
    s.queue[r] = nil
    take(s, e)
  end,
  SlotChanged = retake, SlotRestored = retake, SlotRefused = full, SlotChangeRefused = full,
  QueueJoined = function(s, e) s.queue[e.data.rental] = { from = e.data.from, to = e.data.to, version = e.version }; full(s, e) end,
  QueueLeft = function(s, e) none_fits(s, math.huge); s.queue[e.data.rental] = nil end,
  SlotReleased = function(s, e) assert(s.slots[e.data.rental], "releases no slot"); s.slots[e.data.rental] = nil end,
}, at_rest = function(s) none_fits(s, math.huge); assert(not next(s.queue), "the queue never empties") end })
local UNIT = "UnitAdded UnitRetired UnitAssigned UnitFreed UnitDamaged UnitRepaired"
local function unit_status(log, e)
  local last = log.last(UNIT, { model = e.model, unit = e.unit })
  return last and (({ UnitRetired = "retired", UnitAssigned = "out", UnitDamaged = "workshop" })[last.type] or "ready"), last
end
rule("units", UNIT, function(e, past)
  local status, last = unit_status(past, e)
  eq(status, ({ UnitRetired = "ready", UnitAssigned = "ready", UnitFreed = "out", UnitDamaged = "out", UnitRepaired = "workshop" })[e.type], "status")
  if status == "out" then eq(e.rental, last.rental, "rental") end
end)
rule("no_unit_is_true", "NoUnitReady", function(e, past)
  for _, u in ipairs(past.all("UnitAdded", { model = e.model })) do assert(unit_status(past, u) ~= "ready", "a unit is ready") end
end)
rule("repairs", "RepairOpened", function(e, _, log)
  eq(log.count("UnitRepaired", { repair = e.repair }), log.count("RepairClosed", { repair = e.repair }), "repairs")
end)

-- Rentals
local function booking(log, e) return log.last("RentalRequested", { rental = e.rental }) end
local function days(log, e) return log.last("RentalRequested ChangeApplied", { rental = e.rental }) end
local function card(log, customer) return log.last("CustomerRegistered CardChanged", { customer = customer }).card end
local function same_days(a, b) eq(a.from, b.from, "from"); eq(a.to, b.to, "to") end
rule("prices", "RentalRequested", function(e, past, log)
  eq(e.rate, past.last("ModelCreated RateChanged", { model = e.model }).rate, "rate")
  eq(e.security, past.last("ModelCreated", { model = e.model }).security, "security")
  eq(e.percent, (past.last("MonthStarted MembershipEnded", { customer = e.customer }) or {}).percent or 0, "percent")
  eq(e.daily, e.rate - floor(e.rate * e.percent / 100) + (e.cover and 500 or 0), "daily")
  local whole, r = e.daily * (e.to - e.from), { rental = e.rental }
  eq(e.discount, e.promo and min(whole, past.last("PromoCreated", { promo = e.promo }).amount) or 0, "discount")
  eq(e.price, whole - e.discount, "price")
  eq(log.count("PromoRedeemed", r), e.promo and 1 or 0, "uses")
  eq(log.count("PromoReturned", r), e.promo and log.count("RentalCancelled", r) or 0, "returned uses")
  eq(past.count("DebtRecorded", { account = e.customer }), past.count("DebtCleared", { account = e.customer }), "debts")
end)
rule("promo_limit", "PromoRedeemed", function(e, past)
  local k = { key = e.key }
  assert(past.count("PromoRedeemed", k) - past.count("PromoReturned", k) < past.last("PromoCreated", k).uses, "is used up")
end)
local SLOT = "SlotHeld SlotChanged SlotRestored SlotReleased"
rule("rental_has_its_slot_and_unit", "RentalRequested", function(e, _, log)
  local r = { rental = e.rental }
  local slot, out = log.last(SLOT, r), log.count("UnitAssigned", r) - log.count("UnitFreed UnitDamaged", r)
  assert(not log.last(e.waitlist and "SlotRefused" or "QueueJoined", r), "ignores waitlist")
  if log.last("Returned RentalCancelled", r) then
    assert(not slot or slot.type == "SlotReleased", "keeps its slot"); eq(out, 0, "units out")
  elseif log.last("PickedUp", r) then
    same_days(slot, days(log, e)); eq(out, 1, "units out")
    eq(log.count("RentalOverdue", { rental = e.rental, to = slot.to }), 1, "overdue notices")
  end
  eq(log.count("DepositHeld", r), log.count("PickedUp", r), "deposits")
end)
rule("slot_covers_the_days", "RentalHeld ChangeApplied PickedUp", function(e, past)
  same_days(past.last(SLOT, { rental = e.rental }), e.from and e or days(past, e))
end)
rule("release_after_the_end", "SlotReleased QueueLeft", function(e, past) assert(past.last("Returned RentalCancelled", { rental = e.rental }), "is alive") end)
rule("cancellation", "RentalCancelled", function(e, past)
  local r, b, from = { rental = e.rental }, booking(past, e), days(past, e).from
  local confirmed = past.last("RentalConfirmed", r)
  eq(e.fee, confirmed and from - e.day < 2 and min(b.daily, b.price) or 0, "fee")
  if e.reason == "no_show" then assert(confirmed and e.day >= from + 1, "is no no-show") end
  if e.reason == "expired" then assert(not confirmed, "was confirmed") end
  if e.reason == "unavailable" then assert(not past.last("RentalHeld", r), "was held") end
end)
rule("changes", "ChangeRequested PickupStarted", function(e, past)
  local r, d = { rental = e.rental }, days(past, e)
  eq(past.count("ChangeRequested", r), past.count("ChangeApplied ChangeFailed", r), "changes begun")
  local step = past.last("RentalConfirmed PickupStarted PickupFailed PickedUp Returned RentalCancelled", r).type
  if e.kind == "move" then
    assert(step == "RentalConfirmed" or step == "PickupFailed", "is not confirmed")
    eq(e.to - e.from, d.to - d.from, "length"); eq(e.price, 0, "price")
  elseif e.kind then
    eq(step, "PickedUp", "step"); eq(e.from, d.from, "from"); assert(e.to - e.from <= 30, "is too long")
    eq(e.price, (e.to - d.to) * booking(past, e).daily, "price")
  else assert(e.day >= d.from, "is too early") end
end)
rule("change_results", "ChangeApplied ChangeFailed", function(e, past)
  if e.reason then return same_days(e, days(past, e)) end
  same_days(e, past.last("ChangeRequested", { change = e.change }))
  assert(not past.last("Returned RentalCancelled", { rental = e.rental }), "has ended")
  assert(e.kind == "move" or past.last("InvoicePaid", { change = e.change }), "is unpaid")
end)
rule("confirmation", "RentalConfirmed ConfirmationFailed", function(e, past)
  assert(past.last(e.type == "RentalConfirmed" and "InvoicePaid" or "InvoiceVoided", { invoice = e.invoice }), "contradicts its invoice")
end)
rule("overdue", "RentalOverdue", function(e, past)
  eq(e.to, days(past, e).to, "to"); eq(past.count(e.type, { rental = e.rental, to = e.to }), 0, "earlier notices")
end)
rule("returns", "Returned", function(e, past, log)
  local r, d, b, final = { rental = e.rental }, days(past, e), booking(past, e), { rental = e.rental, kind = "final" }
  eq(e.late_fee, 2 * b.rate * max(0, e.day - d.to), "late fee"); eq(e.km_fee, 20 * max(0, e.km - 100 * (d.to - d.from)), "km fee")
  eq(e.unit, past.last("UnitAssigned", r).unit, "unit")
  for _, t in ipairs({ "ClaimOpened", "RepairOpened", "UnitDamaged" }) do eq(log.count(t, r), e.damaged and 1 or 0, t) end
  local n = e.damaged and log.count("ClaimClosed", r) or 1
  eq(log.count("InvoiceIssued", final), n, "final invoices"); eq(log.count("DepositSettled", r), n, "settlements")
  eq(log.sum("InvoiceIssued", final, "total"), n * (e.late_fee + e.km_fee + log.sum("ClaimClosed", r, "owed")), "total")
  eq(log.count("RentalClosed", r), log.count("InvoicePaid", final), "closings")
end)
rule("claims", "ClaimClosed", function(e, past, _, mocks)
  local k = { key = e.key }
  local step = past.last("ClaimOpened ClaimAssessed ClaimDisputed", k)
  local amount = step.amount or 0
  local part = booking(past, e).cover and max(0, amount - 5000) or 0
  eq(e.reason == "lapsed", not step.amount, "lapsed")
  if e.reason == "lapsed" then waited(e, step, 14) end
  assert(amount <= (past.all("ClaimAssessed", k)[1] or { amount = 0 }).amount, "rose after a dispute")
  eq(past.sum("ClaimFiled", k), part, "filed"); eq(past.count("ClaimFiled", k), min(part, 1), "filings")
  eq(e.insured, e.reason == "approved" and part or 0, "insured"); eq(e.owed, amount - e.insured, "owed")
  local filed = done(mocks.insurer, "/cases", "claim", e.claim)
  if filed > 0 or past.last("CaseRegistered", k) then eq(filed, part, "the insurer's sum") end
end)

-- Billing
local function credit(log, who) return log.sum("CreditAdded", { account = who }) - log.sum("CreditSpent", { account = who }) end
local function paid(log, e, method) return log.sum("PaymentReceived", { invoice = e.invoice, method = method }) end
rule("credit_is_covered", "CreditSpent", function(e, past) assert(e.amount <= credit(past, e.account), "overdraws") end)
rule("invoices_add_up", "InvoiceIssued", function(e, _, log, mocks)
  local i = { invoice = e.invoice }
  local function added(reason) return log.sum("CreditAdded", { invoice = e.invoice, reason = reason, account = e.customer }) end
  local is_paid, overdue = log.last("InvoicePaid", i), log.count("InvoiceOverdue", i)
  if is_paid then eq(paid(log, e), e.total, "paid") else assert(paid(log, e) < e.total, "is covered, not paid") end
  if e.kind == "booking" then eq(e.total, booking(log, e).price, "total") end
  if e.change then eq(log.sum("InvoiceIssued", { change = e.change }, "total"), log.last("ChangeRequested", { change = e.change }).price, "total") end
  assert(not log.last(e.kind == "final" and "InvoiceVoided" or "InvoiceOverdue", i), "fails in the wrong way")
  eq(paid(log, e, "card"), done(mocks.gateway, "/charges", "invoice", e.invoice), "card payment")
  eq(paid(log, e, "deposit"), done(mocks.gateway, "/settlements", "invoice", e.invoice), "deposit payment")
  eq(paid(log, e, "credit"), log.sum("CreditSpent", i), "credit payment")
  eq(log.sum("RefundSent", i), done(mocks.gateway, "/refunds", "invoice", e.invoice), "refunds sent")
  eq(log.sum("RefundSent RefundBounced", i), log.sum("RefundGranted", i, "to_card"), "card refunds")
  eq(added("void"), log.last("InvoiceVoided", i) and paid(log, e) or 0, "credit given back")
  eq(added("refund"), log.sum("RefundGranted", i, "to_credit"), "refund credit"); eq(added("bounced"), log.sum("RefundBounced", i), "bounced credit")
  eq(log.count("DebtRecorded", i) - log.count("DebtCleared", i), is_paid and 0 or min(overdue, 1), "debts")
  assert(log.count("DebtRecorded", i) <= 1, "is a debt twice"); assert(is_paid or overdue == 0 or overdue >= 3, "is not retried")
end)
rule("charges", "ChargeStarted", function(e, past)
  local i = past.last("InvoiceIssued", { key = e.key })
  eq(e.amount, i.total - paid(past, e), "amount"); eq(e.card, card(past, i.customer), "card"); eq(credit(past, i.customer), 0, "unused credit")
end)
rule("declines_are_real", "ChargeDeclined", function(e, past)
  local c = past.last("ChargeStarted", { key = e.key })
  assert(c.card == "declined" or c.card == "limited" and c.amount > 10000, "the card is good")
end)
-- Billing handles a request some time after it was made, and takes the card that is on file then.
local function was_on_file(held_card, request, past, log)
  local outcome = log.last("DepositHeld DepositDeclined", { key = request.key })
  for _, change in ipairs(log.all("CardChanged", { customer = request.customer, card = held_card })) do
    if change.n > request.n and (not outcome or change.n < outcome.n) then return true end
  end
  return held_card == card(past, request.customer)
end
rule("deposits", "DepositRequested", function(e, past, log, mocks)
  local held, holds = done(mocks.gateway, "/holds", "deposit", e.deposit)
  eq(e.amount, booking(past, e).security, "amount"); eq(log.sum("DepositHeld", { key = e.key }), held, "held")
  if holds[1] then assert(was_on_file(holds[1].card, e, past, log), "the card was not on file during the pick-up") end
  local s = log.last("DepositSettled", { key = e.key })
  if not s then return end
  eq(s.captured + s.released, held, "settled"); eq(s.captured, paid(log, s, "deposit"), "captured")
  if holds[1].card == "expiring" then return end
  eq(s.captured, min(held, log.last("InvoiceIssued", { invoice = s.invoice }).total), "captured")
  eq(#select(2, done(mocks.gateway, "/settlements", "deposit", e.deposit)), 1, "settlements")
end)
rule("refunds_are_covered", "RefundGranted", function(e, past)
  local k = { key = e.key }
  assert(e.amount > 0 and e.amount <= past.sum("InvoicePaid", k, "total") - past.sum(e.type, k), "is not refundable")
  eq(e.to_card + e.to_credit, e.amount, "parts"); eq(e.to_card, min(e.amount, paid(past, e, "card") - past.sum(e.type, k, "to_card")), "to_card")
end)
rule("refunds_are_made", "InvoicePaid", function(e, _, log)
  local i, due = { invoice = e.invoice }, 0
  if e.kind == "booking" then
    local c = log.last("RentalCancelled", { rental = e.rental })
    due = not log.last("RentalConfirmed", i) and e.total or c and e.total - c.fee or 0
  elseif e.change and not log.last("ChangeApplied", { change = e.change }) then due = e.total end
  eq(log.sum("RefundGranted", i), min(e.total, due + log.sum("RefundGranted", { invoice = e.invoice, reason = "goodwill" })), "refunded")
end)

-- Memberships
rule("months", "InvoiceIssued", function(e, past, log)
  if not e.membership then return end
  local m = { membership = e.membership }
  eq(e.month, past.count(e.type, m) + 1, "month"); eq(e.total, e.plan == "pro" and 2500 or 900, "total")
  eq(e.plan, (past.last("MembershipRequested PlanChanged", m) or e).plan, "plan")
  assert(e.month <= log.last("MembershipRequested", m).months and not past.last("NoticeGiven MembershipEnded", m), "is over")
  if e.month > 1 then waited(e, past.last("MonthStarted", m), 30) end
  eq(log.count("MonthStarted", { membership = e.membership, month = e.month, plan = e.plan, percent = e.plan == "pro" and 25 or 10 }), log.count("InvoicePaid", { key = e.key }), "starts")
end)
rule("membership_ends", "MembershipEnded", function(e, past)
  local m, k = { membership = e.membership }, { key = e.key }
  eq(past.count("MembershipRequested", k) - past.count(e.type, k), 1, "memberships")
  eq(e.reason == "payment", past.count("InvoiceVoided", m) > 0, "unpaid")
  if e.reason ~= "payment" then waited(e, past.last("MonthStarted", m), 30) end
  if e.reason == "notice" then assert(past.last("NoticeGiven", m), "has no notice") end
  if e.reason == "term" then eq(past.count("MonthStarted", m), past.last("MembershipRequested", m).months, "months") end
end)

-- Responses
bus:inspect(function(asked)
  local reads = {}
  for _, r in ipairs(asked) do
    local function read(service, path) reads[#reads + 1] = { service = service, path = path, after = { r } } end
    if r.path == "/rentals" then read("rentals", "/rentals/${before.id}")
    elseif r.path:match("/confirm$") then read("billing", "/invoices/${before.invoice}")
    elseif r.path:match("^/models/[^/]+$") then read("fleet", r.path)
    elseif r.path:match("^/customers/[^/]+$") then read("billing", "/accounts/" .. r.path:sub(12)) end
  end
  return reads
end)
answers("read_rental", "GET", "^/rentals/(.+)", function(id, b, log)
  local r = { rental = id }
  same_days(b, days(log, r)); eq(b.price, booking(log, r).price, "price")
  local last = log.last("RentalClosed RentalCancelled Returned PickedUp", r)
  if last then eq(b.status, ({ RentalClosed = "closed", RentalCancelled = "cancelled", Returned = "returned", PickedUp = "active" })[last.type], "status") end
  eq(b.claim, (log.last("ClaimOpened", r) or {}).claim, "claim"); eq(b.repair, (log.last("RepairOpened", r) or {}).repair, "repair")
  eq(b.final_invoice, (log.last("InvoiceIssued", { rental = id, kind = "final" }) or {}).invoice, "final invoice")
end)
answers("read_invoice", "GET", "^/invoices/(.+)", function(id, b, log)
  eq(b.paid, paid(log, { invoice = id }), "paid"); eq(b.refunded, log.sum("RefundGranted", { invoice = id }), "refunded")
end)
answers("read_account", "GET", "^/accounts/(.+)", function(id, b, log)
  eq(b.credit, credit(log, id), "credit"); eq(#b.debts, log.count("DebtRecorded", { account = id }) - log.count("DebtCleared", { account = id }), "debts")
end)
answers("read_model", "GET", "^/models/(.+)", function(id, b, log)
  local m = { model = id }
  eq(size(b.slots), log.count("SlotHeld", m) - log.count("SlotReleased", m), "slots"); eq(b.waiting, 0, "waiting")
  for _, u in ipairs(log.all("UnitAdded", m)) do eq(b.units[u.unit], unit_status(log, u), "unit") end
end)
bus:at_the_end("cash_is_booked", function(events, responses)
  local log, cash = view(indexed(events), math.huge), {}
  for _, r in ipairs(responses) do
    local id = r.path:match("^/invoices/(.+)/cash$")
    if id and r.status == 200 then cash[id] = (cash[id] or 0) + r.sent.amount end
  end
  for id, sum in pairs(cash) do
    eq(paid(log, { invoice = id }, "cash") + log.sum("CreditAdded", { invoice = id, reason = "overpayment" }), sum, "cash of " .. id)
  end
end)
