local FIXED = false

bus:register("refunds")
bus:outside("gateway", { key_lifetime = 1e10 })

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

bus:add_rebuild_handler("PaymentRecorded", function(_, key, _, data)
  redis:set(key, { refundable = data.amount, refunds = {} })
end)

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local payment = redis:get(key)
    change(payment, data)
    redis:set(key, payment)
  end)
end

fold("RefundRequested", function(payment, data)
  payment.refundable = payment.refundable - data.amount
  payment.refunds[data.refund] = { amount = data.amount, status = "pending" }
end)
fold("RefundSettled", function(payment, data) payment.refunds[data.refund].status = "settled" end)
fold("RefundEscalated", function(payment, data) payment.refunds[data.refund].escalated = true end)
fold("RefundFailed", function(payment, data)
  local refund = payment.refunds[data.refund]
  refund.status = "failed"
  payment.refundable = payment.refundable + refund.amount
end)

bus:add_route("/payments/{id}", GET, function(_, _, args)
  local payment = redis:get("payment-" .. args.id)
  if not payment then return HTTP_NOT_FOUND end
  return HTTP_OK, payment
end)

bus:add_route("/payments/{id}", POST, function(_, _, args, data)
  local key = "payment-" .. args.id
  local amount = whole(data, "amount")
  if not amount then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("PaymentRecorded", key, false, nil, { amount = amount })
  return HTTP_CREATED
end)

bus:add_route("/payments/{id}/refunds", POST, function(_, _, args, data)
  local key = "payment-" .. args.id
  local payment, amount = redis:get(key), whole(data, "amount")
  if not amount then return HTTP_BAD_REQUEST end
  if not payment or payment.refundable < amount then return HTTP_CONFLICT end
  local number = #payment.refunds + 1
  bus:send("RefundRequested", key, false, nil, { refund = number, amount = amount })
  bus:call("gateway", key, { path = "/refunds", json = { payment = key, amount = amount },
    idempotency_key = key .. "/" .. number, about = { refund = number }, answer = "RefundAnswered" })
  bus:schedule("ReviewDue", key, { refund = number }, { after = 86400, name = "review-" .. number })
  return HTTP_ACCEPTED, { refund = number }
end)

bus:add_event_listener("RefundAnswered", function(_, key, _, outcome)
  local effect = bus:effect(outcome)
  if effect == "unknown" or redis:get(key).refunds[outcome.about.refund].status ~= "pending" then return end
  bus:send(effect == "done" and "RefundSettled" or "RefundFailed", key, false, nil, outcome.about)
end)

bus:add_event_listener("ReviewDue", function(_, key, _, data)
  if redis:get(key).refunds[data.refund].status ~= "pending" then return end
  if FIXED then
    bus:send("RefundEscalated", key, false, nil, data)
  else
    -- BUG: the gateway may have paid, yet the amount becomes refundable again.
    bus:send("RefundFailed", key, false, nil, data)
  end
end)
