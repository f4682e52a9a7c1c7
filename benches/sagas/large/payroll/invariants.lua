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

bus:workflow("leave", { by = function(e) return e.data.leave end, begins = "LeaveRequested", ends = "LeaveClosed",
  waits_after = "LeaveApproved", next = { LeaveApproved = "LeaveClosed" } })
bus:workflow("claim", { begins = "ClaimSubmitted", ends = { "ClaimPaid", "ClaimClosed" }, waits_after = "ClaimApproved", next = {
  ClaimSubmitted = { "ClaimOpened", "ClaimClosed" }, ClaimOpened = { "ClaimEndorsed", "ClaimApproved", "ClaimClosed" },
  ClaimEndorsed = { "ClaimApproved", "ClaimClosed" }, ClaimApproved = { "ClaimPaid", "ClaimClosed" } } })
bus:workflow("run", { begins = "RunStarted", ends = { "RunCompleted", "RunCancelled" }, waits_after = "RunApproved", next = {
  RunStarted = { "RunCalculated", "RunCancelled" }, RunCalculated = { "RunApproved", "RunCancelled" }, RunApproved = "RunCompleted" } })
bus:workflow("filing", { begins = "FilingSent", ends = "FilingAccepted", waits_after = "FilingRejected",
  next = { FilingSent = { "FilingAccepted", "FilingRejected" }, FilingRejected = "FilingSent" } })
bus:workflow("payslip", { by = function(e) return e.key .. "/" .. e.data.run end, begins = "PayslipDrafted", ends = { "PayslipIssued", "PayslipVoided" } })
bus:workflow("payout", { begins = "PayoutRequested", ends = { "PayoutSettled", "PayoutAbandoned" }, waits_after = { "TransferOverdue", "TransferFailed" }, next = {
  PayoutRequested = "TransferSent", TransferSent = { "TransferPending", "TransferFailed", "PayoutSettled" },
  TransferPending = { "TransferOverdue", "TransferFailed", "PayoutSettled" }, TransferOverdue = { "TransferFailed", "PayoutSettled" },
  TransferFailed = { "TransferSent", "PayoutAbandoned" } } })

-- Employees
local function of(e) return { employee = e.employee } end
local function salary(log, e) return log.last("EmployeeHired SalaryChanged", of(e)).salary end
local function department(log, e) return log.last("EmployeeHired EmployeeTransferred", of(e)).department end
local function first_day(log, e) return log.last("EmployeeHired", of(e)).first_day end
local function last_day(log, e) return (log.last("EmployeeTerminated", of(e)) or {}).last_day or 999 end
local function days_in(period, from, to) return max(0, min(to, period * 20) - max(from, period * 20 - 19) + 1) end
local function employed(log, e, period) return days_in(period, first_day(log, e), last_day(log, e)) end
local function members(log, where) return log.count("MemberAdded", where) - log.count("MemberRemoved", where) end
rule("not_after_termination", "SalaryChanged EmployeeTransferred EmployeeTerminated LeaveRequested LeaveApproved ClaimSubmitted AdvanceGranted", function(e, past)
  assert(not past.last("EmployeeTerminated", of(e)), "is terminated")
end)
rule("approvers", "LeaveApproved TimesheetApproved TimesheetRejected ClaimEndorsed ClaimApproved AdvanceGranted", function(e, past)
  if not e.approver then return end
  assert(e.approver ~= (e.employee or past.last("ClaimSubmitted", { key = e.key }).employee), "approves for themselves")
  assert(not past.last("EmployeeTerminated", { employee = e.approver }), "the approver is terminated")
end)
rule("one_department", "EmployeeHired EmployeeTransferred", function(e, _, log)
  eq(members(log, { employee = e.employee, department = e.department }), department(log, e) == e.department and 1 or 0, "membership")
end)

-- Leave and overtime
local function balance(log, e)
  local annual = { employee = e.employee, kind = "annual" }
  return log.sum("LeaveAllocated", of(e), "days") - log.sum("LeaveRequested", annual, "days") + log.sum("LeaveClosed", annual, "days") - log.sum("LeaveEncashed", of(e), "days")
end
local function booked(log, e, kind, source, period) return log.sum("ItemBooked", { employee = e.employee, kind = kind, source = source, period = period }) end
rule("leave_requests", "LeaveRequested", function(e, past, log)
  assert(e.from >= first_day(past, e), "is not employed"); assert(e.kind ~= "annual" or e.days <= balance(past, e), "exceeds the balance")
  for _, o in ipairs(past.all(e.type, of(e))) do
    assert(past.last("LeaveClosed", { leave = o.leave }) or o.from + o.days <= e.from or e.from + e.days <= o.from, "overlaps")
  end
  local approved, closed = log.last("LeaveApproved", { leave = e.leave }), log.last("LeaveClosed", { leave = e.leave })
  local beyond = e.from + e.days - 1 > last_day(log, e)
  if not approved then eq(log.count("ItemBooked", { source = e.leave }), 0, "items") end
  if not closed then return assert(not beyond, "outlasts the employment") end
  eq(closed.days, e.days, "days")
  assert(not approved or closed.reason == "cancelled" or closed.reason == "terminated" and beyond, "is closed wrongly")
  if closed.reason == "lapsed" then waited(closed, e, 7) end
end)
rule("docking", "LeaveApproved", function(e, past, log)
  local l = past.last("LeaveRequested", { leave = e.leave })
  for p = 1, 12 do
    local due = l.kind == "unpaid" and floor(salary(past, e) * days_in(p, l.from, l.from + l.days - 1) / 20) or 0
    eq(booked(log, e, "unpaid_leave", e.leave, p), -due, "docked")
    eq(booked(log, e, "leave_reversal", e.leave, p), due * log.count("LeaveClosed", { leave = e.leave }), "given back")
  end
end)
rule("termination", "EmployeeTerminated", function(e, past, log)
  eq(log.count("LeaveEncashed", of(e)), 1, "encashments"); eq(balance(log, e), 0, "balance")
  local c = log.last("LeaveEncashed", of(e))
  eq(c.amount, floor(salary(past, e) * c.days / 20), "amount")
  eq(booked(log, e, "encashment", e.employee, floor((e.last_day + 19) / 20)), c.amount, "booked")
end)
local SHEET = "TimesheetSubmitted TimesheetApproved TimesheetRejected"
local function pay(log, id) return (log.last("TimesheetApproved", { timesheet = id }) or {}).pay or 0 end
rule("overtime", SHEET, function(e, past, log)
  local t = { timesheet = e.timesheet }
  if e.type == "TimesheetSubmitted" then
    eq(e.revision, past.count(e.type, { employee = e.employee, period = e.period }) + 1, "revision")
    assert(employed(past, e, e.period) > 0, "is not employed"); assert(log.last(SHEET, t).n > e.n, "is never decided")
    return eq(booked(log, e, "overtime", e.timesheet, e.period), pay(log, e.timesheet), "booked")
  end
  local s = past.last(SHEET, t)
  eq(s.type, "TimesheetSubmitted", "the step before")
  if not e.approver then waited(e, s, 3) end
  if e.pay then eq(e.pay, floor(salary(past, e) * s.hours * 3 / 320), "pay"); eq(e.difference, e.pay - pay(past, e.timesheet), "difference") end
end)

-- Claims and budgets
local function used(log, where) return log.sum("BudgetCommitted", where) - log.sum("BudgetReleased", where) end
local function budget(log, d) return log.last("DepartmentCreated BudgetChanged", d).budget end
rule("budgets", "BudgetCommitted BudgetChanged", function(e, past)
  local d = { key = e.key }
  assert(used(past, d) + (e.amount or 0) <= (e.budget or budget(past, d)), "is overdrawn")
end)
rule("budget_checks", "BudgetChecked", function(e, past, log)
  local c = past.last("ClaimSubmitted", { key = e.key })
  local d = { department = c.department }
  eq(log.sum("BudgetCommitted", { claim = e.claim }), e.covered and c.amount or 0, "committed")
  assert(e.covered or used(past, d) + c.amount > budget(past, d), "would have fitted")
end)
rule("claims", "ClaimSubmitted", function(e, past, log)
  local c, here = { claim = e.claim }, { claim = e.claim, department = e.department }
  eq(e.department, department(past, e), "department")
  for _, o in ipairs(past.all(e.type, { receipt = e.receipt })) do assert(past.last("ClaimClosed", { key = o.key }), "the receipt is in use") end
  local closed, approved = log.last("ClaimClosed", c), log.last("ClaimApproved", c)
  eq(log.count("ReceiptFreed", c), closed and 1 or 0, "receipts freed")
  eq(used(log, here), closed and 0 or (approved or e).amount, "budget used")
  eq(log.sum("PayoutRequested", { source = e.claim, employee = e.employee }), log.sum("ClaimApproved", c), "payout")
  local settled = log.sum("PayoutSettled", { source = e.claim })
  eq(log.sum("ClaimPaid", c), settled, "paid"); eq(log.sum("BudgetSpent", here), settled, "spent")
  eq(log.count("PayoutAbandoned", { source = e.claim }), approved and closed and 1 or 0, "abandoned")
  if closed and closed.reason == "lapsed" then waited(closed, e, 14) end
end)
rule("approvals", "ClaimEndorsed ClaimApproved", function(e, past)
  local before = past.last("ClaimSubmitted ClaimEndorsed", { key = e.key })
  assert(e.amount <= before.amount, "is raised"); assert(e.approver ~= before.approver, "has one approver twice")
  eq(e.type == "ClaimEndorsed", not before.approver and e.amount > 50000, "endorsement")
end)

-- Advances and payslips
local function debt(log, e) return log.sum("AdvancePaid", of(e)) - log.sum("AdvanceRepaid", of(e)) - log.sum("PayslipIssued", of(e), "recovered") end
local function draft(log, e)
  local p = log.last("PayslipDrafted PayslipIssued PayslipVoided", of(e))
  return p and p.type == "PayslipDrafted" and p
end
local function open_items(log, e, period)
  local items = {}
  for _, i in ipairs(log.all("ItemBooked", of(e))) do if i.period <= period then items[i.item] = i.amount end end
  for _, p in ipairs(log.all("PayslipIssued", of(e))) do for id in pairs(p.items) do items[id] = nil end end
  return items
end
rule("items", "ItemBooked", function(e, past) assert(e.amount ~= 0 and not past.last(e.type, { key = e.key, item = e.item }), "is 0 or booked twice") end)
rule("advances", "AdvanceGranted", function(e, past, log)
  local a, p = { advance = e.advance }, { source = e.advance }
  assert(e.amount <= salary(past, e), "exceeds the salary"); eq(debt(past, e), 0, "debt")
  eq(past.count(e.type, of(e)), past.count("AdvancePaid AdvanceCancelled", of(e)), "earlier advances")
  eq(log.sum("PayoutRequested", p), e.amount, "payout"); eq(log.sum("AdvancePaid", a), log.sum("PayoutSettled", p), "paid")
  eq(log.count("AdvanceCancelled", a), log.count("PayoutAbandoned", p), "cancelled")
end)
rule("repayments", "AdvanceRepaid", function(e, past) assert(e.amount <= debt(past, e) - ((draft(past, e) or {}).recovered or 0), "is too much") end)
rule("drafts", "PayslipDrafted", function(e, past, log)
  assert(not draft(past, e) and not past.last("PayslipIssued", { key = e.key, period = e.period }), "is a second payslip")
  eq(e.base, floor(salary(past, e) * employed(past, e, e.period) / 20), "base")
  local items, sum = open_items(past, e, e.period), e.base
  assert(next(items) or employed(past, e, e.period) > 0, "nothing is due"); eq(size(e.items), size(items), "items")
  for id, amount in pairs(items) do eq(e.items[id], amount, id); sum = sum + amount end
  eq(e.gross, max(0, sum), "gross"); eq(e.shortfall, max(0, -sum), "shortfall"); eq(e.tax, floor(max(0, sum - 100000) / 5), "tax")
  local limit = e.period * 20 < last_day(past, e) and (past.last("AdvanceGranted", of(e)) or {}).instalment or math.huge
  eq(e.recovered, min(limit, debt(past, e), e.gross - e.tax), "recovered"); eq(e.net, e.gross - e.tax - e.recovered, "net")
  local issued = log.count("PayslipIssued", { key = e.key, run = e.run })
  eq(issued, log.count("RunApproved", { run = e.run }), "issues")
  eq(booked(log, e, "shortfall", e.run, e.period + 1), -e.shortfall * issued, "shortfall booked")
  eq(log.sum("PayoutRequested", { source = e.run, employee = e.employee }), e.net * issued, "payout")
end)
rule("issued_as_drafted", "PayslipIssued", function(e, past)
  local d = assert(draft(past, e), "has no draft")
  for f in ("run period base gross shortfall tax recovered net"):gmatch("%S+") do eq(e[f], d[f], f) end
  eq(size(e.items), size(d.items), "items")
end)

-- Runs and payouts
rule("skips", "LineSkipped", function(e, past)
  local p = past.last("RunStarted", { key = e.key }).period
  assert(({ issued = past.last("PayslipIssued", { employee = e.employee, period = p }), other_draft = draft(past, e),
    nothing_due = employed(past, e, p) == 0 and not next(open_items(past, e, p)) })[e.reason], "has a false reason")
end)
rule("runs", "RunStarted", function(e, past, log, mocks)
  local r = { run = e.run }
  eq(#e.employees, members(past, { department = e.department }), "members")
  local _, filings = done(mocks.tax, "/filings", "run", e.run)
  eq(#filings, log.count("FilingAccepted", r), "filings")
  eq(log.count("FilingRejected", r), log.count("FilingSent", { run = e.run, tax_number = "invalid" }), "rejections")
  if log.last("RunCancelled", { run = e.run, reason = "empty" }) then eq(log.count("LineSkipped", r), #e.employees, "skipped") end
  local a = log.last("RunApproved", r)
  if not a then return end
  assert(log.last("FilingSent", r) and log.last("PayslipIssued", r), "is empty or not filed")
  for _, f in ipairs({ "gross", "tax", "net" }) do eq(a[f], log.sum("PayslipIssued", r, f), f) end
  for _, f in ipairs(filings) do eq(f.gross, a.gross, "filed gross"); eq(f.tax, a.tax, "filed tax"); eq(f.period, e.period, "period") end
  local settled = log.count("PayoutSettled", { source = e.run })
  eq(log.count("LinePaid", r), settled, "lines paid"); eq(log.count("RunCompleted", r), settled == size(a.payouts) and #filings or 0, "completions")
end)
rule("runs_wait", "RunCalculated RunCompleted", function(e, past)
  local r, p = { run = e.run }, { source = e.run }
  for _, id in ipairs(past.last("RunStarted", r).employees) do eq(past.count("LineAdded LineSkipped", { run = e.run, employee = id }), 1, "lines") end
  assert(e.type == "RunCalculated" or past.last("FilingAccepted", r) and past.count("PayoutSettled", p) == past.count("PayoutRequested", p), "is early")
end)
rule("transfers", "TransferSent", function(e, past)
  eq(e.account, past.last("EmployeeHired AccountChanged", of(e)).account, "account"); eq(e.attempt, past.count(e.type, { key = e.key }) + 1, "attempt")
end)
rule("transfer_results", "TransferPending TransferOverdue TransferFailed PayoutSettled", function(e, past)
  local sent = past.last("TransferSent", { key = e.key })
  eq(e.attempt, sent.attempt, "attempt"); eq(e.reason == "refused", sent.account == "closed", "refused")
  if e.type == "TransferOverdue" then waited(e, sent, 3) end
end)
rule("bank_agrees", "PayoutRequested", function(e, _, log, mocks)
  local moved, attempts = log.count("PayoutSettled", { key = e.key, account = "abroad" }), {}
  for _, t in ipairs((select(2, done(mocks.bank, "/transfers", "payout", e.payout)))) do
    eq(t.amount, e.amount, "amount"); eq(t.account, log.last("TransferSent", { key = e.key, attempt = t.attempt }).account, "account")
    assert(not attempts[t.attempt], "an attempt has two references"); attempts[t.attempt] = true
    if t.account ~= "abroad" then moved = moved + 1 end
  end
  eq(moved, log.count("PayoutSettled", { key = e.key }), "transfers"); assert(e.amount > 0, "pays nothing")
  assert(not log.last("PayoutAbandoned", { key = e.key, kind = "salary" }), "abandons a salary")
end)
bus:at_the_end("webhooks_decide", function(events, responses)
  local log, told = view(indexed(events), math.huge), {}
  for _, r in ipairs(responses) do
    if r.path == "/webhooks/bank" and r.status == 200 then told[r.sent.payout .. r.sent.attempt .. r.sent.status] = true end
  end
  for _, t in ipairs(log.all("TransferSent", { account = "abroad" })) do
    local id, result = t.payout .. t.attempt, log.last("PayoutSettled TransferFailed", { key = t.key, attempt = t.attempt })
    if result then assert(told[id .. (result.reason or "settled")], t.key .. " is decided without its webhook")
    else assert(not told[id .. "settled"] and not told[id .. "returned"], t.key .. " ignores a webhook") end
  end
end)

-- Reads
bus:inspect(function(asked)
  local reads = {}
  for _, r in ipairs(asked) do
    local function read(service, path) reads[#reads + 1] = { service = service, path = path, after = { r } } end
    if r.path == "/employees" then read("time", "/employees/${before.id}/time"); read("payroll", "/employees/${before.id}/ledger")
    elseif r.path:match("/claims$") then read("expenses", "/claims/${before.id}")
    elseif r.path:match("/runs$") then read("payroll", "/runs/${before.id}")
    elseif r.path:match("^/departments/[^/]+$") then read("staff", r.path) end
  end
  return reads
end)
answers("read_department", "GET", "^/departments/(.+)", function(id, b, log)
  local d = { department = id }
  eq(b.budget, budget(log, d), "budget"); eq(b.spent, log.sum("BudgetSpent", d), "spent")
  eq(b.committed + b.spent, used(log, d), "used"); eq(b.headcount, members(log, d), "headcount")
end)
answers("read_time", "GET", "^/employees/(.+)/time$", function(id, b, log)
  eq(b.balance, balance(log, { employee = id }), "balance")
  for t, sheet in pairs(b.timesheets) do eq(sheet.pay, pay(log, t), "pay") end
end)
answers("read_ledger", "GET", "^/employees/(.+)/ledger$", function(id, b, log)
  local e = { employee = id }
  eq(b.owed, debt(log, e), "owed"); eq(size(b.items), size(open_items(log, e, 99)), "items")
  for _, f in ipairs({ "gross", "tax", "net" }) do eq(b[f], log.sum("PayslipIssued", e, f), f) end
end)
answers("read_claim", "GET", "^/claims/(.+)", function(id, b, log)
  eq(b.amount, log.last("ClaimSubmitted ClaimEndorsed ClaimApproved", { claim = id }).amount, "amount")
  local last = log.last("ClaimApproved ClaimPaid ClaimClosed", { claim = id })
  if last then eq(b.status, last.reason or last.type:sub(6):lower(), "status") end
end)
answers("read_run", "GET", "^/runs/(.+)", function(id, b, log)
  local last = log.last("RunApproved RunCompleted RunCancelled", { run = id })
  if last then eq(b.status, last.type:sub(4):lower(), "status") end
  eq(#b.lines, log.count("LineAdded", { run = id }), "lines")
end)

local function sheet_becomes(status)
  return function(time, e)
    local sheet = time.sheets[e.data.timesheet] or {}
    sheet.status, sheet.hours, sheet.revision = status, e.data.hours or sheet.hours, e.data.revision or sheet.revision
    time.sheets[e.data.timesheet] = sheet
  end
end
bus:invariant("timesheets", {
  start = { sheets = {} },
  on = { TimesheetSubmitted = sheet_becomes("pending"), TimesheetApproved = sheet_becomes("approved"), TimesheetRejected = sheet_becomes("rejected") },
  rules = {
    ["GET /employees/{id}/time"] = function(states, request, id)
      states:may_lag()
      local time = states:get("time-" .. id)
      if time then request:shows({ timesheets = time.sheets }) end
    end,
  },
})
