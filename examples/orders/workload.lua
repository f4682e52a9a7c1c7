-- Customers of the order service in Python or TypeScript, and what must hold. README.md has the commands.

-- The program of this name is the provider, so its calls get the faults of providers, and their keys are judged.
bus:outside("payments")

-- These are no actions, since `answers_are_true` must know that each order is placed by exactly one request.
bus:workload(function(customers, operations, seconds)
  local list = {}
  for n = 1, math.max(1, operations // 3) do
    local at, customer, path = math.random() * seconds * 0.7, n % customers, "/orders/" .. n
    local order = { pence = math.random(6000), customer = tostring(customer), name = "Customer " .. customer }
    list[#list + 1] = { customer = customer, at = at, service = "orders", method = "PUT", path = path, body = order }
    -- Some never pay, some too late, and some twice at the same moment.
    local placed, paid_at = #list, at + math.random() * seconds * 0.3
    for rival = 1, math.random(0, 2) do
      local payer = (customer + rival) % customers
      list[#list + 1] = { customer = payer, at = paid_at, service = "orders", method = "POST", path = path .. "/pay", after = { placed } }
    end
  end
  return list
end)

-- Faults may set the clock of the bus back. After this, every order's time to pay is over all the same.
bus:time_passes("after_faults", 86400)

bus:inspect(function()
  return { { service = "orders", path = "/orders" }, { service = "payments", path = "/charges" } }
end)

require("invariants")

local STATUSES = { OrderPlaced = "placed", PaymentBegun = "charging", OrderPaid = "paid", OrderCancelled = "cancelled" }

-- The status of each order by the log, and how many orders there are.
local function statuses(events)
  local found, count = {}, 0
  for _, event in ipairs(events) do
    if event.type == "OrderPlaced" then count = count + 1 end
    found[event.key] = STATUSES[event.type] or found[event.key]
  end
  return found, count
end

local function inspected(answers, path)
  for _, answer in ipairs(answers) do
    if answer.at_the_end and answer.path == path then return answer.body end
  end
end

bus:at_the_end("charged_once_or_cancelled", function(events, answers)
  local charges = {}
  for _, order in ipairs(inspected(answers, "/charges")) do charges[order] = (charges[order] or 0) + 1 end
  for order, status in pairs((statuses(events))) do
    local count = charges[order] or 0
    if count ~= ({ paid = 1, cancelled = 0 })[status] then return false, order .. " is " .. status .. ", with " .. count .. " charges" end
  end
end)

bus:at_the_end("table_equals_log", function(events, answers)
  local rows, logged, count = inspected(answers, "/orders"), statuses(events)
  if #rows ~= count then return false, "the table has " .. #rows .. " orders, and the log " .. count end
  for _, row in ipairs(rows) do
    if row.status ~= logged[row.key] then return false, row.key .. " is " .. row.status .. " only in the table" end
  end
end)

-- However often a request is repeated, whoever has begun a payment is told so, and nobody else.
bus:at_the_end("answers_are_true", function(events, answers)
  local untold = {}
  for _, event in ipairs(events) do
    if event.type == "PaymentBegun" then untold[event.key] = true end
  end
  for _, answer in ipairs(answers) do
    if answer.method == "PUT" and answer.status ~= 201 then return false, answer.path .. " was refused" end
    if answer.status == 202 then
      local order = "order-" .. answer.path:match("%d+")
      if not untold[order] then return false, order .. " has one confirmed payment too many" end
      untold[order] = nil
    end
  end
  if next(untold) then return false, "the payment of " .. next(untold) .. " was begun and refused" end
end)

bus:sometimes("an order is paid", function(event) return event.type == "OrderPaid" end)
bus:sometimes("the timer cancels an order", function(event) return event.type == "VoidAnswered" end)
