-- Loans, their periods and fines: rules 11 to 16.
local c = require("common")
local model = require("title_model")
local patrons = require("patron_rules")

local M = { on = {}, events = {}, routes = {} }

-- Rule 13: the days after `due` on which the steps of a period come.
local STEP_DAY = { remind = -1, overdue = 1, lose = 15 }

function M.day_of_timer(loan, timer)
  return timer.data.period == loan.period and loan.due + STEP_DAY[timer.data.step] or nil
end

-- Rule 16.
local function fine_on(loan, day)
  local late = day - loan.due
  if late <= 1 or loan.status == "lost" then return 0 end
  return math.min(late * loan.daily_fine, loan.price - loan.fines)
end

-- Rules 12 and 14: the end of a period that begins on this day.
local function due_from(states, loan, branch, day)
  return math.min(c.open(states, branch, day + loan.loan_days), states:get("patron-" .. loan.patron).expires)
end

-- Rule 14: the new `due`, or nil and the first word against a renewal.
local function renewal(states, loan, day)
  local word = patrons.bad_standing(states, loan.patron, states:get("patron-" .. loan.patron), day)
  if word then return nil, word end
  if loan.recalled then return nil, "recalled" end
  if loan.renewed >= loan.renewals then return nil, "limit" end
  if model.first_hold_for(states:get("title-" .. loan.title), loan.copy) then return nil, "holds" end
  local due = due_from(states, loan, loan.branch, math.max(loan.due, day))
  if due <= loan.due then return nil, "expiry" end
  return due
end

-- The life of a loan --------------------------------------------------------------------------------------------------

function M.on.LoanRequested(loan, event)
  assert(not loan.status, "two loans have one id")
  for _, name in ipairs({ "patron", "title", "copy", "day", "auto_renew", "loan_days", "renewals", "daily_fine", "price" }) do
    loan[name] = event.data[name]
  end
  loan.status, loan.period, loan.renewed, loan.fines, loan.recalled = "requested", 0, 0, 0, false
end

local function step(name, from, to, change)
  local allowed = c.set(from)
  M.on[name] = function(loan, event)
    assert(allowed[loan.status or ""], name .. " of a loan that is " .. tostring(loan.status))
    loan.status, loan.fines = to, loan.fines + (event.data.fine or 0)
    if change then change(loan, event) end
    c.has(event, { patron = loan.patron, title = loan.title, copy = loan.copy })
  end
end

local function begin_period(loan, event)
  loan.period, loan.due, loan.reminded = loan.period + 1, event.data.due, false
  c.has(event, { period = loan.period })
end

step("LoanRefused", { "requested" }, "refused")
step("LoanLost", { "active", "overdue" }, "lost")
step("LoanReturned", { "active", "overdue", "lost" }, "returned")

step("LoanStarted", { "requested" }, "active", function(loan, event)
  loan.branch = event.data.branch
  begin_period(loan, event)
end)

step("LoanRenewed", { "active", "overdue" }, "active", function(loan, event)
  loan.renewed = loan.renewed + 1
  begin_period(loan, event)
end)

step("LoanRecalled", { "active" }, "active", function(loan, event)
  loan.recalled = true
  begin_period(loan, event)
end)

step("LoanDueSoon", { "active" }, "active", function(loan, event)
  assert(not loan.reminded, "a period has two reminders")
  loan.reminded = true
  c.has(event, { due = loan.due, period = loan.period })
  c.not_before(loan.due + STEP_DAY.remind, loan, event)
end)

local function period_is_over(loan, event)
  assert(loan.reminded, event.type .. " comes before the reminder of its period")
  c.not_before(loan.due + STEP_DAY.overdue, loan, event)
end

step("LoanOverdue", { "active" }, "overdue", function(loan, event)
  c.has(event, { due = loan.due, period = loan.period })
  period_is_over(loan, event)
end)

M.on.LoanStepDue = c.timer_fired

function M.at_rest(loan)
  assert(loan.status == "refused" or loan.status == "lost" or loan.status == "returned", "it stays " .. tostring(loan.status))
end

-- What circulation decides --------------------------------------------------------------------------------------------

-- Rule 12.
function M.events.LoanStarted(states, event)
  local loan = states:get(event.key)
  local copy = states:get("title-" .. loan.title).copies[loan.copy]
  c.same(copy.loan, event.data.loan, "the loan of the copy")
  c.has(event, { branch = copy.branch, day = loan.day, due = due_from(states, loan, copy.branch, loan.day) })
end

-- Rule 14.
function M.events.LoanRenewed(states, event)
  if c.is_requested(event) then return end
  local loan = states:get(event.key)
  assert(loan.auto_renew and loan.status == "active", "a loan renews itself that should not")
  period_is_over(loan, event)
  local due, word = renewal(states, loan, loan.due)
  assert(due, "a loan renews itself in spite of `" .. tostring(word) .. "`")
  c.has(event, { automatic = true, day = loan.due, due = due, fine = 0 })
end

function M.events.LoanOverdue(states, event)
  local loan = states:get(event.key)
  assert(not (loan.auto_renew and renewal(states, loan, loan.due)), "a loan is overdue that should have renewed itself")
end

-- Rule 13.
function M.events.LoanLost(states, event)
  if c.is_requested(event) then return end
  local loan = states:get(event.key)
  local day = loan.due + STEP_DAY.lose
  c.same(loan.status, "overdue", "the status of a loan that ages")
  c.has(event, { reason = "aged", day = day, fine = fine_on(loan, day), price = loan.price })
  c.not_before(day, loan, event)
end

-- Routes --------------------------------------------------------------------------------------------------------------

M.routes["POST /loans"] = function(states, request)
  local body = request.body
  c.valid(request, body.patron and body.title and body.copy and c.is_flag(body.auto_renew))
  local patron, title = c.find(states, request, "patron", body.patron), c.find(states, request, "title", body.title)
  c.known(request, title.copies[body.copy], "copy")
  patrons.needs_standing(states, request, body.patron, patron)
  patrons.needs_quota(states, request, body.patron, patron, "loan")
  local terms = title.terms -- rule 12
  local id = request:emits("LoanRequested", { patron = body.patron, title = body.title, copy = body.copy,
    day = c.day_of(request), auto_renew = body.auto_renew or false, loan_days = terms.loan_days, renewals = terms.renewals,
    daily_fine = patron.category == "child" and 0 or terms.daily_fine, price = terms.price }).data.loan
  request:emits("QuotaTaken", "quota-" .. body.patron, { kind = "loan", id = id, title = body.title })
  request:shows({ id = id })
  c.succeeds(request, 202, 2)
end

local function loan_route(route, rule)
  M.routes[route] = function(states, request, id)
    rule(request, c.find(states, request, "loan", id), id, states)
  end
end

-- An old state may lack what a loan refers to.
local function needs_references(states, request, loan)
  c.find(states, request, "patron", loan.patron)
  c.find(states, request, "title", loan.title)
  c.find(states, request, "branch", loan.branch)
end

loan_route("POST /loans/{loan}/renew", function(request, loan, id, states)
  c.needs_status(request, loan, "active", "overdue")
  needs_references(states, request, loan)
  local day = c.day_of(request)
  local due, word = renewal(states, loan, day)
  c.conflict_if(request, word, word or "")
  request:emits("LoanRenewed", "loan-" .. id, { day = day, due = due, fine = fine_on(loan, day), automatic = false })
  request:shows({ due = due, fine = fine_on(loan, day) })
  c.succeeds(request, 200)
end)

-- Rule 15.
loan_route("POST /loans/{loan}/recall", function(request, loan, id, states)
  c.needs_status(request, loan, "active")
  c.conflict_if(request, loan.recalled, "recalled")
  c.find(states, request, "branch", loan.branch)
  local day = c.day_of(request)
  local due = math.min(loan.due, c.open(states, loan.branch, day + 2))
  request:emits("LoanRecalled", "loan-" .. id, { day = day, due = due })
  request:shows({ due = due })
  c.succeeds(request, 200)
end)

local function frees_quota(request, loan, id)
  request:emits("QuotaFreed", "quota-" .. loan.patron, { kind = "loan", id = id, title = loan.title })
end

loan_route("POST /loans/{loan}/lost", function(request, loan, id)
  c.needs_status(request, loan, "active", "overdue")
  local day = c.day_of(request)
  request:emits("LoanLost", "loan-" .. id, { reason = "declared", day = day, fine = fine_on(loan, day), price = loan.price })
  frees_quota(request, loan, id)
  request:shows({ fine = fine_on(loan, day) })
  c.succeeds(request, 200, 2)
end)

loan_route("POST /loans/{loan}/return", function(request, loan, id, states)
  local body, day = request.body, c.day_of(request)
  local days_ago, was_lost = body.days_ago or 0, loan.status == "lost"
  c.valid(request, body.branch and c.is_flag(body.damaged) and c.is_between(days_ago, 0, 3))
  c.find(states, request, "branch", body.branch)
  c.needs_status(request, loan, "active", "overdue", "lost")
  local fine = fine_on(loan, day - days_ago)
  request:emits("LoanReturned", "loan-" .. id, { branch = body.branch, day = day, days_ago = days_ago,
    damaged = body.damaged or false, was_lost = was_lost, fine = fine, price = loan.price })
  if not was_lost then frees_quota(request, loan, id) end
  request:shows({ fine = fine })
  c.succeeds(request, 200, was_lost and 1 or 2)
end)

loan_route("GET /loans/{loan}", function(request, loan)
  c.shows(request, { status = loan.status, patron = loan.patron, title = loan.title, copy = loan.copy, due = loan.due,
    renewed = loan.renewed, recalled = loan.recalled, fines = loan.fines }, { "due" })
end)

return M
