-- sim: --strict
require("mocks")
require("invariants")

local function on(type, id) return { type = type, data = { [id] = "{" .. id .. "}" } } end
local account, salary = bus:any("good", "other", "closed", "abroad"), bus:any(60000, 150001, 333333)
local budget, period, approve = bus:any(60000, 120000, 300000), bus:any(1, 1, 2, 2, 3), bus:any(true, true, true, false)
local decision, result = { approver = "{employee2}", approve = approve }, bus:any("settled", "returned")

bus:actions({
  service = "payroll",
  ids = { department = 2, employee = 3, receipt = 3 },

  { "POST /departments/{department}", { budget = budget }, service = "staff", makes = "department" },
  { "POST /employees", { department = "{department}", salary = salary, account = account, leave_days = bus:any(5, 10, 25),
    first_day = bus:any(1, 1, 1, 1, 10, 21) }, service = "staff", makes = "employee", id = "id", name = "hire" },
  { "POST /employees/{employee}/leaves", { kind = bus:any("annual", "unpaid"), from = bus:any(1, 16, 20, 21, 30), days = bus:any(1, 5, 5, 20, 25) },
    service = "time", makes = "leave", id = "id" },
  { "POST /employees/{employee}/leaves/{leave}/decision", decision, service = "time" },
  { "POST /employees/{employee}/timesheets", { period = period, hours = bus:any(0, 7, 20, 80) }, service = "time", makes = "timesheet", id = "id" },
  { "PUT /employees/{employee}/salary", { salary = salary }, service = "staff" },
  { "POST /employees/{employee}/timesheets/{timesheet}/decision", decision, service = "time" },
  { "POST /employees/{employee}/claims", { amount = bus:any(10000, 50000, 60000, 60000), receipt = "{receipt}" }, service = "expenses", makes = "claim", id = "id" },
  { "POST /employees/{employee}/transfer", { department = "{department2}" }, service = "staff" },
  { "POST /claims/{claim}/decision", { approver = "{employee2}", approve = approve, amount = bus:any(nil, nil, 5000, 55000) },
    service = "expenses", after_event = on("ClaimOpened", "claim"), name = "decide" },
  { "POST /claims/{claim}/decision", { approver = bus:any("{employee3}", "{employee3}", "{employee2}", "{employee}"), approve = approve, amount = bus:any(nil, nil, 5000, 60000) },
    service = "expenses", after_event = on("ClaimOpened", "claim") },
  { "PUT /departments/{department}/budget", { budget = bus:any(10000, 60000, 120000) }, service = "staff" },
  { "POST /employees/{employee}/advances", { amount = bus:any(30000, 60000, 150000), instalment = bus:any(20000, 100000), approver = "{employee2}" },
    makes = "payout", id = "payout", name = "advance" },
  { "POST /departments/{department}/runs", { period = period }, after = "hire", makes = "run", id = "id", weight = 2 },
  { "POST /employees/{employee}/repayments", { amount = bus:any(10000, 30000, 60000) }, after = "advance", after_event = on("AdvancePaid", "employee") },
  { "POST /runs/{run}/approve", { tax_number = bus:any("valid", "valid", "invalid") }, after_event = on("RunCalculated", "run"), name = "approve", weight = 2 },
  { "POST /runs/{run}/refile", { tax_number = bus:any("valid", "valid", "invalid") }, after = "approve", after_event = on("FilingRejected", "run") },
  { "POST /webhooks/bank", { payout = "{payout}", attempt = 1, status = result }, service = "payouts", after = "approve",
    after_event = { type = "TransferSent", data = { source = "{run}" } }, makes = "payout", id = "${event.data.payout}" },
  { "POST /webhooks/bank", { payout = "{payout}", attempt = 1, status = result }, service = "payouts", after = "decide",
    after_event = { type = "TransferSent", data = { source = "{claim}" } }, makes = "payout", id = "${event.data.payout}" },
  { "POST /webhooks/bank", { payout = "{payout}", attempt = bus:any(1, 1, 2), status = result }, service = "payouts", after_event = on("TransferSent", "payout") },
  { "PUT /employees/{employee}/account", { account = account }, service = "staff" },
  { "POST /payouts/{payout}/retry", service = "payouts", after_event = on("TransferFailed", "payout") },
  { "POST /payouts/{payout}/abandon", service = "payouts", after_event = on("TransferFailed", "payout") },
  { "POST /employees/{employee}/leaves/{leave}/cancel", service = "time" },
  { "POST /claims/{claim}/withdraw", service = "expenses" },
  "POST /runs/{run}/cancel",
  { "POST /employees/{employee}/terminate", { last_day = bus:any(20, 21, 25, 40) }, service = "staff" },
  { "GET /departments/{department}", service = "staff" },
  { "GET /employees/{employee}/time", service = "time" },
  { "GET /claims/{claim}", service = "expenses" },
  "GET /employees/{employee}/ledger",
  "GET /runs/{run}",
})
