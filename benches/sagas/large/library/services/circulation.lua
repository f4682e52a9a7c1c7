-- A loan, from the checkout to the return.
bus:register("circulation")
local web, store, calendar = require "lib.web", require "lib.store", require "lib.calendar"
local Title, Patron, privileges = require "lib.title", require "lib.patron", require "lib.privileges"
local on, conflict, unknown = store.on, web.conflict, web.unknown

local GRACE_DAYS, RECALL_DAYS = 1, 2
local DAYS_AFTER_DUE = { remind = -1, overdue = 1, lose = 15 }
local OUT = { active = true, overdue = true }
local TIMER = "step"

local function begin_period(loan, e) loan.status, loan.due, loan.period = "active", e.due, e.period end

local Loan = store.define("loan", "loan", function() return { period = 0, renewed = 0, recalled = false, fines = 0 } end, {
  LoanRequested = function(loan, e)
    loan.status, loan.patron, loan.title, loan.copy, loan.day, loan.auto_renew = "requested", e.patron, e.title, e.copy, e.day, e.auto_renew
    loan.loan_days, loan.renewals, loan.daily_fine, loan.price = e.loan_days, e.renewals, e.daily_fine, e.price
  end,
  LoanRefused = function(loan) loan.status = "refused" end,
  LoanStarted = function(loan, e)
    begin_period(loan, e)
    loan.branch = e.branch
  end,
  LoanRenewed = function(loan, e)
    begin_period(loan, e)
    loan.renewed, loan.fines = loan.renewed + 1, loan.fines + e.fine
  end,
  LoanRecalled = function(loan, e)
    begin_period(loan, e)
    loan.recalled = true
  end,
  LoanOverdue = function(loan) loan.status = "overdue" end,
  LoanLost = function(loan, e) loan.status, loan.fines = "lost", loan.fines + e.fine end,
  LoanReturned = function(loan, e) loan.status, loan.fines = "returned", loan.fines + e.fine end,
})

local function record(loan, event_type, data)
  data.patron, data.title, data.copy = loan.patron, loan.title, loan.copy
  Loan.record(loan, event_type, data)
end

local function await(loan, step)
  Loan.set_timer(loan, TIMER, "LoanStepDue", calendar.start_of(loan.due + DAYS_AFTER_DUE[step]), { period = loan.period, step = step })
end

local function start_period(loan, event_type, data)
  data.period = loan.period + 1
  record(loan, event_type, data)
  await(loan, "remind")
end

local function stop_counting(loan)
  Loan.cancel_timer(loan, TIMER)
  privileges.free(loan.patron, "loan", loan.id, loan.title)
end

local function due_from(loan, branch, day)
  return math.min(calendar.open_day(branch, day + loan.loan_days), Patron.find(loan.patron).expires)
end

local function fine_on(loan, day)
  local late = day - loan.due
  if late <= GRACE_DAYS then return 0 end
  return math.min(late * loan.daily_fine, loan.price - loan.fines)
end

local function loan_route(method, path, checks, handler)
  web.route(method, "/loans/{loan}" .. path, checks, function(args, body)
    local loan = Loan.find(args.loan)
    if not loan then return unknown("loan") end
    return handler(loan, body)
  end)
end

loan_route(GET, "", {}, function(loan)
  return HTTP_OK, {
    status = loan.status, patron = loan.patron, title = loan.title, copy = loan.copy,
    due = loan.due, renewed = loan.renewed, recalled = loan.recalled, fines = loan.fines,
  }
end)

-- Checkout

web.route(POST, "/loans", { patron = web.name, title = web.name, copy = web.name, auto_renew = web.maybe(web.boolean) }, function(_, body)
  local patron, title, day = Patron.find(body.patron), Title.find(body.title), calendar.today()
  if not patron then return unknown("patron") end
  if not title then return unknown("title") end
  if not title.copies[body.copy] then return unknown("copy") end
  local objection = privileges.objection(patron, day)
  if objection then return conflict(objection) end
  if not privileges.has_room(patron, "loan") then return conflict("quota") end

  local loan, terms = Loan.new(web.new_id("l")), title.terms
  Loan.record(loan, "LoanRequested", {
    patron = patron.id, title = title.id, copy = body.copy, day = day, auto_renew = body.auto_renew or false,
    loan_days = terms.loan_days, renewals = terms.renewals, daily_fine = patron.category == "child" and 0 or terms.daily_fine, price = terms.price,
  })
  privileges.take(patron.id, "loan", loan.id, title.id)
  return HTTP_ACCEPTED, { id = loan.id }
end)

on("CopyLent", function(e)
  local loan = Loan.find(e.loan)
  start_period(loan, "LoanStarted", { branch = e.branch, day = loan.day, due = due_from(loan, e.branch, loan.day) })
end)

on("LendingRefused", function(e)
  local loan = Loan.find(e.loan)
  record(loan, "LoanRefused", {})
  privileges.free(loan.patron, "loan", loan.id, loan.title)
end)

-- Renewals and recalls

-- Returns the fine, or nil and the reason for the refusal.
local function renew(loan, day, automatic)
  local objection = privileges.objection(Patron.find(loan.patron), day)
  if objection then return nil, objection end
  if loan.recalled then return nil, "recalled" end
  if loan.renewed >= loan.renewals then return nil, "limit" end
  local title = Title.find(loan.title)
  if Title.first_waiting_for(title, title.copies[loan.copy]) then return nil, "holds" end
  local due, fine = due_from(loan, loan.branch, math.max(loan.due, day)), fine_on(loan, day)
  if due <= loan.due then return nil, "expiry" end
  start_period(loan, "LoanRenewed", { day = day, due = due, fine = fine, automatic = automatic })
  return fine
end

loan_route(POST, "/renew", {}, function(loan)
  if not OUT[loan.status] then return conflict("status") end
  local fine, refusal = renew(loan, calendar.today(), false)
  if refusal then return conflict(refusal) end
  return HTTP_OK, { due = loan.due, fine = fine }
end)

loan_route(POST, "/recall", {}, function(loan)
  if loan.status ~= "active" then return conflict("status") end
  if loan.recalled then return conflict("recalled") end
  local day = calendar.today()
  start_period(loan, "LoanRecalled", { day = day, due = math.min(loan.due, calendar.open_day(loan.branch, day + RECALL_DAYS)) })
  return HTTP_OK, { due = loan.due }
end)

-- Late, lost and returned

local function lose(loan, reason, day)
  local fine = fine_on(loan, day)
  record(loan, "LoanLost", { reason = reason, day = day, fine = fine, price = loan.price })
  stop_counting(loan)
  return fine
end

on("LoanStepDue", function(e)
  local loan = Loan.find(e.loan)
  if not OUT[loan.status] or e.period ~= loan.period then return end
  if e.step == "remind" then
    record(loan, "LoanDueSoon", { due = loan.due, period = loan.period })
    await(loan, "overdue")
  elseif e.step == "overdue" then
    if loan.auto_renew and renew(loan, loan.due, true) then return end
    record(loan, "LoanOverdue", { due = loan.due, period = loan.period })
    await(loan, "lose")
  else
    lose(loan, "aged", loan.due + DAYS_AFTER_DUE.lose)
  end
end)

loan_route(POST, "/lost", {}, function(loan)
  if not OUT[loan.status] then return conflict("status") end
  return HTTP_OK, { fine = lose(loan, "declared", calendar.today()) }
end)

loan_route(POST, "/return", { branch = web.name, damaged = web.maybe(web.boolean), days_ago = web.maybe(web.between(0, 3)) }, function(loan, body)
  if not calendar.Branch.find(body.branch) then return unknown("branch") end
  local was_lost = loan.status == "lost"
  if not OUT[loan.status] and not was_lost then return conflict("status") end
  local day, days_ago = calendar.today(), body.days_ago or 0
  local fine = was_lost and 0 or fine_on(loan, day - days_ago)
  record(loan, "LoanReturned", {
    branch = body.branch, day = day, days_ago = days_ago, damaged = body.damaged or false, was_lost = was_lost, fine = fine, price = loan.price,
  })
  if not was_lost then stop_counting(loan) end
  return HTTP_OK, { fine = fine }
end)
