-- Each employee's ledger of pay items, advances and payslips; pay runs; tax filings.
bus:register("payroll")
local office, Employee = require "lib.office", require "lib.people"
local serve, when, conflict = office.serve, office.when, office.conflict
local Ledger, Run = office.stream("ledger", "employee"), office.stream("run")
local Department, Payout = office.stream("department"), office.stream("payout")
local TAX_FREE, TAX_PERCENT = 100000, 20

Department.project({ "members" }, {
  DepartmentCreated = function() end,
  MemberAdded = function(d, e) d.members[e.employee] = true end,
  MemberRemoved = function(d, e) d.members[e.employee] = nil end,
})

Ledger.project({ "items", "issued" }, {
  LedgerOpened = function(l) l.owed, l.instalment, l.gross, l.tax, l.net = 0, 0, 0, 0, 0 end,
  ItemBooked = function(l, e) l.items[e.item] = { period = e.period, amount = e.amount } end,
  AdvanceGranted = function(l, e) l.awaited, l.instalment = e.advance, e.instalment end,
  AdvancePaid = function(l, e) l.awaited, l.owed = nil, l.owed + e.amount end,
  AdvanceCancelled = function(l) l.awaited = nil end,
  AdvanceRepaid = function(l, e) l.owed = l.owed - e.amount end,
  PayslipDrafted = function(l, e) l.draft = e end,
  PayslipVoided = function(l) l.draft = nil end,
  PayslipIssued = function(l, e)
    for item in pairs(e.items) do l.items[item] = nil end
    l.draft, l.issued[tostring(e.period)] = nil, true
    l.owed = l.owed - e.recovered
    l.gross, l.tax, l.net = l.gross + e.gross, l.tax + e.tax, l.net + e.net
  end,
})

Run.project({ "lines" }, {
  RunStarted = function(r, e) r.status, r.period, r.waiting, r.filings = "calculating", e.period, #e.employees, 0 end,
  LineAdded = function(r, e) r.waiting, r.lines[e.employee] = r.waiting - 1, { gross = e.gross, tax = e.tax, net = e.net } end,
  LineSkipped = function(r) r.waiting = r.waiting - 1 end,
  RunCalculated = function(r) r.status = "draft" end,
  RunCancelled = function(r) r.status = "cancelled" end,
  RunApproved = function(r, e)
    r.status = "approved"
    for employee, payout in pairs(e.payouts) do r.lines[employee].payout = payout end
  end,
  LinePaid = function(r, e) r.lines[e.employee].paid = true end,
  FilingSent = function(r, e) r.filing, r.filings = "sent", e.attempt end,
  FilingAccepted = function(r) r.filing = "accepted" end,
  FilingRejected = function(r) r.filing = "rejected" end,
  RunCompleted = function(r) r.status = "completed" end,
})

-- Pay items

local function book(employee, kind, source, period, amount)
  if amount == 0 then return end
  Ledger.notify(employee, "ItemBooked", { item = office.id("it"), kind = kind, source = source, period = period, amount = amount })
end

when("TimesheetApproved", function(e) book(e.employee, "overtime", e.timesheet, e.period, e.difference) end)
when("LeaveEncashed", function(e) book(e.employee, "encashment", e.employee, e.period, e.amount) end)

when("LeaveApproved", function(e)
  for _, part in ipairs(e.docked) do book(e.employee, "unpaid_leave", e.leave, part.period, -part.amount) end
end)

when("LeaveClosed", function(e)
  for _, part in ipairs(e.docked) do book(e.employee, "leave_reversal", e.leave, part.period, part.amount) end
end)

Employee.serve("GET /employees/{employee}/ledger", function(id)
  local ledger = Ledger.load(id)
  return 200, { owed = ledger.owed, items = ledger.items, gross = ledger.gross, tax = ledger.tax, net = ledger.net }
end)

-- Advances

Employee.serve("POST /employees/{employee}/advances", function(id, person, body)
  if not (office.is_money(body.amount) and office.is_money(body.instalment)) then return 400 end
  local barred = Employee.bars(body.approver, id)
  if barred then return barred end
  if person.last_day then return conflict("terminated") end
  if body.amount > person.salary then return conflict("amount") end
  local ledger = Ledger.load(id)
  if ledger.awaited or ledger.owed > 0 then return conflict("outstanding") end
  local advance, payout = office.id("adv"), office.id("po")
  Ledger.record(id, "AdvanceGranted", { advance = advance, amount = body.amount, instalment = body.instalment, approver = body.approver, payout = payout })
  Payout.notify(payout, "PayoutRequested", { employee = id, kind = "advance", source = advance, amount = body.amount })
  return 201, { id = advance, payout = payout }
end)

Employee.serve("POST /employees/{employee}/repayments", function(id, _, body)
  if not office.is_money(body.amount) then return 400 end
  local ledger = Ledger.load(id)
  if body.amount > ledger.owed - (ledger.draft and ledger.draft.recovered or 0) then return conflict("amount") end
  Ledger.record(id, "AdvanceRepaid", { amount = body.amount })
  return 200
end)

when("PayoutAbandoned", function(e)
  if e.kind == "advance" then Ledger.notify(e.employee, "AdvanceCancelled", { advance = e.source }) end
end)

-- Payslips

-- A payslip, or nil and the reason why there is none.
local function calculate(person, ledger, period)
  if ledger.issued[tostring(period)] then return nil, "issued" end
  if ledger.draft then return nil, "other_draft" end
  local days = Employee.days_employed(person, period)
  local slip = { period = period, base = office.pay_for(person.salary, days), items = {} }
  local earned = slip.base
  for name, item in pairs(ledger.items) do
    if item.period <= period then slip.items[name], earned = item.amount, earned + item.amount end
  end
  if days == 0 and not next(slip.items) then return nil, "nothing_due" end
  slip.gross, slip.shortfall = math.max(earned, 0), math.max(-earned, 0)
  slip.tax = math.max(slip.gross - TAX_FREE, 0) * TAX_PERCENT // 100
  local is_final = person.last_day and office.period_of(person.last_day) <= period
  local due = is_final and ledger.owed or math.min(ledger.instalment, ledger.owed)
  slip.recovered = math.min(due, slip.gross - slip.tax)
  slip.net = slip.gross - slip.tax - slip.recovered
  return slip
end

-- Returns the payout, if there is something to pay.
local function issue(employee)
  local slip = Ledger.load(employee).draft
  Ledger.record(employee, "PayslipIssued", slip)
  book(employee, "shortfall", slip.run, slip.period + 1, -slip.shortfall)
  if slip.net == 0 then return nil end
  local payout = office.id("po")
  Payout.notify(payout, "PayoutRequested", { employee = employee, kind = "salary", source = slip.run, amount = slip.net })
  return payout
end

-- Pay runs

local function total(run, field)
  local sum = 0
  for _, line in pairs(run.lines) do sum = sum + line[field] end
  return sum
end

local function cancel(id, run, reason)
  for employee in pairs(run.lines) do Ledger.notify(employee, "PayslipVoided", { run = id }) end
  Run.record(id, "RunCancelled", { reason = reason })
end

local function complete_if_done(id, run)
  for _, line in pairs(run.lines) do
    if line.payout and not line.paid then return end
  end
  if run.filing == "accepted" then Run.record(id, "RunCompleted", {}) end
end

local post_filing = office.provider("tax", "/filings", "FilingAnswered", function(sent, status)
  local run = Run.load(sent.run)
  if status == 402 then return Run.record(sent.run, "FilingRejected", {}) end
  Run.record(sent.run, "FilingAccepted", {})
  run.filing = "accepted"
  complete_if_done(sent.run, run)
end)

local function file(id, run, tax_number)
  local attempt = run.filings + 1
  Run.record(id, "FilingSent", { attempt = attempt, tax_number = tax_number })
  post_filing(Run.key(id), {
    reference = id .. "-" .. attempt, run = id, tax_number = tax_number, period = run.period, gross = total(run, "gross"), tax = total(run, "tax"),
  })
end

local function serve_run(line, handler)
  serve(line, function(params, body)
    local run = Run.load(params.run)
    if not run then return 404 end
    return handler(params.run, run, body)
  end)
end

serve("POST /departments/{department}/runs", function(params, body)
  if not office.between(body.period, 1, office.PERIODS) then return 400 end
  local department = Department.load(params.department)
  if not department then return 404 end
  local id, employees = office.id("run"), {}
  for employee in pairs(department.members) do employees[#employees + 1] = employee end
  if #employees == 0 then return conflict("empty") end
  Run.record(id, "RunStarted", { department = params.department, period = body.period, employees = employees })
  for _, employee in ipairs(employees) do Ledger.notify(employee, "PayslipRequested", { run = id }) end
  return 202, { id = id }
end)

when("PayslipRequested", function(e)
  local run = Run.load(e.run)
  if run.status ~= "calculating" then return end
  local slip, reason = calculate(Employee.load(e.employee), Ledger.load(e.employee), run.period)
  if slip then
    slip.run = e.run
    Ledger.record(e.employee, "PayslipDrafted", slip)
    Run.record(e.run, "LineAdded", { employee = e.employee, gross = slip.gross, tax = slip.tax, net = slip.net })
  else
    Run.record(e.run, "LineSkipped", { employee = e.employee, reason = reason })
  end
  if run.waiting > 1 then return end
  if not slip and not next(run.lines) then return cancel(e.run, run, "empty") end
  Run.record(e.run, "RunCalculated", {})
  Run.remind(e.run, "RunDue", 5, {})
end)

serve_run("POST /runs/{run}/approve", function(id, run, body)
  if not office.is_name(body.tax_number) then return 400 end
  if run.status ~= "draft" then return conflict("status") end
  local payouts = {}
  for employee in pairs(run.lines) do payouts[employee] = issue(employee) end
  Run.record(id, "RunApproved", { gross = total(run, "gross"), tax = total(run, "tax"), net = total(run, "net"), payouts = payouts })
  file(id, run, body.tax_number)
  return 200
end)

serve_run("POST /runs/{run}/cancel", function(id, run)
  if run.status ~= "calculating" and run.status ~= "draft" then return conflict("status") end
  cancel(id, run, "staff")
  return 200
end)

serve_run("POST /runs/{run}/refile", function(id, run, body)
  if not office.is_name(body.tax_number) then return 400 end
  if run.filing ~= "rejected" then return conflict("status") end
  file(id, run, body.tax_number)
  return 202
end)

serve_run("GET /runs/{run}", function(_, run)
  local lines = json.list()
  for employee, line in pairs(run.lines) do
    lines[#lines + 1] = { employee = employee, gross = line.gross, tax = line.tax, net = line.net, payout = line.payout, paid = line.paid or false }
  end
  return 200, { status = run.status, period = run.period, filing = run.filing, lines = lines }
end)

when("RunDue", function(e)
  local run = Run.load(e.run)
  if run.status == "draft" then cancel(e.run, run, "lapsed") end
end)

when("PayoutSettled", function(e)
  if e.kind == "advance" then Ledger.notify(e.employee, "AdvancePaid", { advance = e.source, amount = e.amount }) end
  if e.kind ~= "salary" then return end
  local run = Run.load(e.source)
  Run.record(e.source, "LinePaid", { employee = e.employee })
  run.lines[e.employee].paid = true
  complete_if_done(e.source, run)
end)
