-- Leave and overtime.
bus:register("time")
local office, Employee = require "lib.office", require "lib.people"
local when, conflict = office.when, office.conflict
local Time = office.stream("time", "employee")

Time.project({ "leaves", "sheets" }, {
  LeaveAllocated = function(t, e) t.balance = e.days end,
  LeaveRequested = function(t, e)
    t.leaves[e.leave] = { status = "pending", kind = e.kind, from = e.from, days = e.days }
    if e.kind == "annual" then t.balance = t.balance - e.days end
  end,
  LeaveApproved = function(t, e) t.leaves[e.leave].status, t.leaves[e.leave].docked = "approved", e.docked end,
  LeaveClosed = function(t, e)
    t.leaves[e.leave].status = e.reason
    if e.kind == "annual" then t.balance = t.balance + e.days end
  end,
  LeaveEncashed = function(t, e) t.balance = t.balance - e.days end,
  TimesheetSubmitted = function(t, e)
    local sheet = t.sheets[e.timesheet] or { period = e.period, pay = 0 }
    sheet.status, sheet.hours, sheet.revision = "pending", e.hours, e.revision
    t.sheets[e.timesheet] = sheet
  end,
  TimesheetApproved = function(t, e) t.sheets[e.timesheet].status, t.sheets[e.timesheet].pay = "approved", e.pay end,
  TimesheetRejected = function(t, e) t.sheets[e.timesheet].status = "rejected" end,
})

local function is_live(leave) return leave.status == "pending" or leave.status == "approved" end
local function last_day(leave) return leave.from + leave.days - 1 end

local function close(id, name, leave, reason)
  Time.record(id, "LeaveClosed", { leave = name, kind = leave.kind, days = leave.days, reason = reason, docked = leave.docked or json.list() })
end

-- What a leave costs the employee in each period that it touches.
local function docked(person, leave)
  local parts = json.list()
  if leave.kind ~= "unpaid" then return parts end
  for period = office.period_of(leave.from), office.period_of(last_day(leave)) do
    local days = office.days_in(period, leave.from, last_day(leave))
    parts[#parts + 1] = { period = period, amount = office.pay_for(person.salary, days) }
  end
  return parts
end

Employee.serve("POST /employees/{employee}/leaves", function(id, person, body)
  if body.kind ~= "annual" and body.kind ~= "unpaid" then return 400 end
  if not (office.between(body.from, 1, office.LAST_DAY) and office.between(body.days, 1, office.LAST_DAY - body.from + 1)) then return 400 end
  if person.last_day then return conflict("terminated") end
  if body.from < person.first_day then return conflict("not_employed") end
  local time = Time.load(id)
  for _, other in pairs(time.leaves) do
    if is_live(other) and other.from <= last_day(body) and body.from <= last_day(other) then return conflict("overlap") end
  end
  if body.kind == "annual" and body.days > time.balance then return conflict("balance") end
  local name = office.id("lv")
  Time.record(id, "LeaveRequested", { leave = name, kind = body.kind, from = body.from, days = body.days })
  Time.remind(id, "LeaveDue", 7, { leave = name }, name)
  return 201, { id = name }
end)

Employee.serve("POST /employees/{employee}/leaves/{leave}/decision", function(id, person, body, params)
  if type(body.approve) ~= "boolean" then return 400 end
  local leave, barred = Time.load(id).leaves[params.leave], Employee.bars(body.approver, id)
  if barred or not leave then return barred or 404 end
  if person.last_day then return conflict("terminated") end
  if leave.status ~= "pending" then return conflict("status") end
  if body.approve then
    Time.record(id, "LeaveApproved", { leave = params.leave, approver = body.approver, docked = docked(person, leave) })
  else
    close(id, params.leave, leave, "rejected")
  end
  return 200
end)

Employee.serve("POST /employees/{employee}/leaves/{leave}/cancel", function(id, person, _, params)
  local leave = Time.load(id).leaves[params.leave]
  if not leave then return 404 end
  if person.last_day then return conflict("terminated") end
  if not is_live(leave) then return conflict("status") end
  close(id, params.leave, leave, "cancelled")
  return 200
end)

when("LeaveDue", function(e)
  local leave = Time.load(e.employee).leaves[e.leave]
  if leave.status == "pending" then close(e.employee, e.leave, leave, "lapsed") end
end)

when("EmployeeTerminated", function(e)
  local time = Time.load(e.employee)
  local unused = time.balance
  for name, leave in pairs(time.leaves) do
    if leave.status == "pending" or leave.status == "approved" and last_day(leave) > e.last_day then
      close(e.employee, name, leave, "terminated")
      if leave.kind == "annual" then unused = unused + leave.days end
    end
  end
  Time.record(e.employee, "LeaveEncashed", { days = unused, amount = office.pay_for(e.salary, unused), period = office.period_of(e.last_day) })
end)

Employee.serve("POST /employees/{employee}/timesheets", function(id, person, body)
  if not (office.between(body.period, 1, office.PERIODS) and office.between(body.hours, 0, 80)) then return 400 end
  if Employee.days_employed(person, body.period) == 0 then return conflict("not_employed") end
  local name, revision = office.id("ts"), 1
  for known, sheet in pairs(Time.load(id).sheets) do
    if sheet.period == body.period then name, revision = known, sheet.revision + 1 end
  end
  Time.record(id, "TimesheetSubmitted", { timesheet = name, period = body.period, hours = body.hours, revision = revision })
  Time.remind(id, "TimesheetDue", 3, { timesheet = name, revision = revision }, name)
  return 201, { id = name }
end)

local function approve_sheet(id, name, sheet, approver)
  local pay = Employee.load(id).salary * sheet.hours * 3 // 320
  Time.record(id, "TimesheetApproved", {
    timesheet = name, period = sheet.period, hours = sheet.hours, pay = pay, difference = pay - sheet.pay, approver = approver,
  })
end

Employee.serve("POST /employees/{employee}/timesheets/{timesheet}/decision", function(id, _, body, params)
  if type(body.approve) ~= "boolean" then return 400 end
  local sheet, barred = Time.load(id).sheets[params.timesheet], Employee.bars(body.approver, id)
  if barred or not sheet then return barred or 404 end
  if sheet.status ~= "pending" then return conflict("status") end
  if body.approve then
    approve_sheet(id, params.timesheet, sheet, body.approver)
  else
    Time.record(id, "TimesheetRejected", { timesheet = params.timesheet, approver = body.approver })
  end
  return 200
end)

when("TimesheetDue", function(e)
  local sheet = Time.load(e.employee).sheets[e.timesheet]
  if sheet.status == "pending" and sheet.revision == e.revision then approve_sheet(e.employee, e.timesheet, sheet) end
end)

Employee.serve("GET /employees/{employee}/time", function(id)
  local time = Time.load(id)
  for _, leave in pairs(time.leaves) do leave.docked = nil end
  return 200, { balance = time.balance, leaves = time.leaves, timesheets = time.sheets }
end)
