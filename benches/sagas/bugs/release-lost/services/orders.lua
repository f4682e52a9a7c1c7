local FIXED = false

bus:register("orders")
bus:outside("warehouse", { key_lifetime = 1e10 })
bus:outside("payments", { key_lifetime = 1e10 })

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

local function text(data, field)
  return type(data) == "table" and type(data[field]) == "string" and data[field] or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local order = redis:get(key) or {}
    change(order, data)
    redis:set(key, order)
  end)
end

fold("OrderPlaced", function(order, data)
  order.status, order.product, order.amount = "placed", data.product, data.amount
end)
for event_type, status in pairs({ OrderConfirmed = "confirmed", OrderCancelled = "cancelled", OrderReferred = "referred" }) do
  fold(event_type, function(order) order.status = status end)
end

local function release(key, round)
  bus:call("warehouse", key, { path = "/release", json = { order = key }, deadline = 30,
    about = { round = round }, answer = "ReleaseAnswered" })
end

bus:add_route("/orders/{id}", GET, function(_, _, args)
  local order = redis:get("order-" .. args.id)
  if not order then return HTTP_NOT_FOUND end
  return HTTP_OK, order
end)

bus:add_route("/orders/{id}", POST, function(_, _, args, data)
  local key = "order-" .. args.id
  local product, amount = text(data, "product"), whole(data, "amount")
  if not product or not amount then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("OrderPlaced", key, false, nil, { product = product, amount = amount })
  bus:call("warehouse", key, { path = "/reserve", json = { order = key, product = product }, deadline = 30,
    answer = "ReserveAnswered" })
  return HTTP_ACCEPTED
end)

bus:add_event_listener("ReserveAnswered", function(_, key, _, outcome)
  local effect = bus:effect(outcome)
  if effect == "done" then
    bus:call("payments", key, { path = "/charges", json = { amount = redis:get(key).amount },
      idempotency_key = key, answer = "ChargeAnswered" })
  elseif effect == "refused" then
    bus:send("OrderCancelled", key, false, nil, {})
  else
    release(key, 1)
  end
end)

bus:add_event_listener("ChargeAnswered", function(_, key, _, outcome)
  local effect = bus:effect(outcome)
  if effect == "refused" then return release(key, 1) end
  bus:send(effect == "done" and "OrderConfirmed" or "OrderReferred", key, false, nil, {})
end)

bus:add_event_listener("ReleaseAnswered", function(_, key, _, outcome)
  if FIXED then
    if bus:effect(outcome) == "done" then
      bus:send("OrderCancelled", key, false, nil, {})
    elseif outcome.about.round < 5 then
      release(key, outcome.about.round + 1)
    else
      bus:send("OrderReferred", key, false, nil, {})
    end
  else
    -- BUG: the saga ends whether or not its compensation has reached the warehouse.
    bus:send("OrderCancelled", key, false, nil, {})
  end
end)
