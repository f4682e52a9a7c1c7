-- Departments, their expense budgets, and the employee records.
bus:register("staff")
local office, Employee = require "lib.office", require "lib.people"
local serve, when, conflict = office.serve, office.when, office.conflict
local Department, Claim, Time = office.stream("department"), office.stream("claim"), office.stream("time", "employee")
local Ledger = office.stream("ledger", "employee")

local function hold(department, claim, amount)
  local held = (department.holds[claim] or 0) + amount
  department.holds[claim] = held ~= 0 and held or nil
  department.committed = department.committed + amount
end

Department.project({ "holds" }, {
  DepartmentCreated = function(d, e) d.budget, d.committed, d.spent, d.headcount = e.budget, 0, 0, 0 end,
  BudgetChanged = function(d, e) d.budget = e.budget end,
  MemberAdded = function(d) d.headcount = d.headcount + 1 end,
  MemberRemoved = function(d) d.headcount = d.headcount - 1 end,
  BudgetCommitted = function(d, e) hold(d, e.claim, e.amount) end,
  BudgetReleased = function(d, e) hold(d, e.claim, -e.amount) end,
  BudgetSpent = function(d, e)
    hold(d, e.claim, -e.amount)
    d.spent = d.spent + e.amount
  end,
})

serve("POST /departments/{department}", function(params, body)
  if not (office.is_name(params.department) and office.is_money(body.budget)) then return 400 end
  if Department.load(params.department) then return conflict("exists") end
  Department.record(params.department, "DepartmentCreated", { budget = body.budget })
  return 201
end)

serve("PUT /departments/{department}/budget", function(params, body)
  if not office.is_money(body.budget) then return 400 end
  local department = Department.load(params.department)
  if not department then return 404 end
  if body.budget < department.committed + department.spent then return conflict("used") end
  Department.record(params.department, "BudgetChanged", { budget = body.budget })
  return 200
end)

serve("GET /departments/{department}", function(params)
  local d = Department.load(params.department)
  if not d then return 404 end
  return 200, { budget = d.budget, committed = d.committed, spent = d.spent, headcount = d.headcount }
end)

serve("POST /employees", function(_, body)
  local first_day = body.first_day or 1
  if not (office.is_name(body.department) and office.is_money(body.salary) and office.is_name(body.account)) then return 400 end
  if not (office.between(first_day, 1, office.LAST_DAY) and office.between(body.leave_days, 0, 40)) then return 400 end
  if not Department.load(body.department) then return 404 end
  local id = office.id("emp")
  Employee.record(id, "EmployeeHired", { department = body.department, salary = body.salary, account = body.account, first_day = first_day })
  Department.notify(body.department, "MemberAdded", { employee = id })
  Time.notify(id, "LeaveAllocated", { days = body.leave_days })
  Ledger.notify(id, "LedgerOpened", {})
  return 201, { id = id }
end)

Employee.serve("PUT /employees/{employee}/salary", function(id, person, body)
  if not office.is_money(body.salary) then return 400 end
  if person.last_day then return conflict("terminated") end
  Employee.record(id, "SalaryChanged", { salary = body.salary })
  return 200
end)

Employee.serve("PUT /employees/{employee}/account", function(id, _, body)
  if not office.is_name(body.account) then return 400 end
  Employee.record(id, "AccountChanged", { account = body.account })
  return 200
end)

Employee.serve("POST /employees/{employee}/transfer", function(id, person, body)
  if not office.is_name(body.department) then return 400 end
  if not Department.load(body.department) then return 404 end
  if person.last_day then return conflict("terminated") end
  if person.department == body.department then return conflict("same") end
  Employee.record(id, "EmployeeTransferred", { department = body.department, from = person.department })
  Department.notify(person.department, "MemberRemoved", { employee = id })
  Department.notify(body.department, "MemberAdded", { employee = id })
  return 200
end)

Employee.serve("POST /employees/{employee}/terminate", function(id, person, body)
  if not office.between(body.last_day, person.first_day, office.LAST_DAY) then return 400 end
  if person.last_day then return conflict("terminated") end
  Employee.record(id, "EmployeeTerminated", { last_day = body.last_day, salary = person.salary })
  return 200
end)

when("ClaimSubmitted", function(e)
  local department = Department.load(e.department)
  local is_covered = department.committed + department.spent + e.amount <= department.budget
  if is_covered then Department.record(e.department, "BudgetCommitted", { claim = e.claim, amount = e.amount }) end
  Claim.notify(e.claim, "BudgetChecked", { covered = is_covered })
end)

local function release_above(e, kept)
  local held = Department.load(e.department).holds[e.claim] or 0
  if held > kept then Department.record(e.department, "BudgetReleased", { claim = e.claim, amount = held - kept }) end
end

when("ClaimApproved", function(e) release_above(e, e.amount) end)
when("ClaimClosed", function(e) release_above(e, 0) end)
when("ClaimPaid", function(e) Department.notify(e.department, "BudgetSpent", { claim = e.claim, amount = e.amount }) end)
