-- The employee record, which every service reads and only `staff` writes.
local office = require "lib.office"
local Employee = office.stream("employee")

Employee.project({}, {
  EmployeeHired = function(person, e)
    person.department, person.salary, person.account, person.first_day = e.department, e.salary, e.account, e.first_day
  end,
  SalaryChanged = function(person, e) person.salary = e.salary end,
  AccountChanged = function(person, e) person.account = e.account end,
  EmployeeTransferred = function(person, e) person.department = e.department end,
  EmployeeTerminated = function(person, e) person.last_day = e.last_day end,
})

-- A route about the employee in its path.
function Employee.serve(line, handler)
  office.serve(line, function(params, body)
    local person = Employee.load(params.employee)
    if not person then return 404 end
    return handler(params.employee, person, body, params)
  end)
end

-- The status with which an approver is turned away, if any.
function Employee.bars(approver, applicant)
  if not office.is_name(approver) then return 400 end
  local person = Employee.load(approver)
  if not person then return 404 end
  if approver == applicant or person.last_day then return 403 end
end

function Employee.days_employed(person, period)
  return office.days_in(period, person.first_day, person.last_day or office.LAST_DAY)
end

return Employee
