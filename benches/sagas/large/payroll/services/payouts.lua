-- Bank transfers for salaries, claims and advances.
bus:register("payouts")
local office, Employee = require "lib.office", require "lib.people"
local serve, when, conflict = office.serve, office.when, office.conflict
local Payout = office.stream("payout")

Payout.project({}, {
  TransferSent = function(p, e)
    p.employee, p.kind, p.source, p.amount = e.employee, e.kind, e.source, e.amount
    p.status, p.attempt, p.account = "sent", e.attempt, e.account
  end,
  TransferPending = function(p) p.status = "pending" end,
  TransferFailed = function(p) p.status = "failed" end,
  PayoutSettled = function(p) p.status = "settled" end,
  PayoutAbandoned = function(p) p.status = "abandoned" end,
})

local function record(id, p, name, reason)
  Payout.record(id, name, {
    employee = p.employee, kind = p.kind, source = p.source, amount = p.amount, attempt = p.attempt, account = p.account, reason = reason,
  })
end

local post_transfer = office.provider("bank", "/transfers", "TransferAnswered", function(sent, status)
  local id, payout = sent.payout, Payout.load(sent.payout)
  if payout.attempt ~= sent.attempt or payout.status ~= "sent" then return end
  if status == 402 then return record(id, payout, "TransferFailed", "refused") end
  if status == 201 then return record(id, payout, "PayoutSettled") end
  record(id, payout, "TransferPending")
  Payout.remind(id, "TransferDue", 3, { attempt = payout.attempt })
end)

local function transfer(id, payout)
  payout.attempt, payout.account = (payout.attempt or 0) + 1, Employee.load(payout.employee).account
  record(id, payout, "TransferSent")
  post_transfer(Payout.key(id), {
    reference = id .. "-" .. payout.attempt, payout = id, attempt = payout.attempt, account = payout.account, amount = payout.amount,
  })
end

when("PayoutRequested", function(e) transfer(e.payout, e) end)

when("TransferDue", function(e)
  local payout = Payout.load(e.payout)
  if payout.status == "pending" and payout.attempt == e.attempt then record(e.payout, payout, "TransferOverdue") end
end)

serve("POST /webhooks/bank", function(_, body)
  if not (office.is_name(body.payout) and office.between(body.attempt, 1, 1000)) then return 400 end
  if body.status ~= "settled" and body.status ~= "returned" then return 400 end
  local payout = Payout.load(body.payout)
  if not payout or body.attempt > payout.attempt then return 404 end
  local is_open = payout.status == "sent" or payout.status == "pending"
  if not is_open or body.attempt ~= payout.attempt or not payout.account:find("^abroad") then return 200 end
  if body.status == "settled" then
    record(body.payout, payout, "PayoutSettled")
  else
    record(body.payout, payout, "TransferFailed", "returned")
  end
  return 200
end)

serve("POST /payouts/{payout}/retry", function(params)
  local payout = Payout.load(params.payout)
  if not payout then return 404 end
  if payout.status ~= "failed" then return conflict("status") end
  transfer(params.payout, payout)
  return 202, { attempt = payout.attempt }
end)

serve("POST /payouts/{payout}/abandon", function(params)
  local payout = Payout.load(params.payout)
  if not payout then return 404 end
  if payout.kind == "salary" then return conflict("salary") end
  if payout.status ~= "failed" then return conflict("status") end
  record(params.payout, payout, "PayoutAbandoned")
  return 200
end)
