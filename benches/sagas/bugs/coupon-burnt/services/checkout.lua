bus:register("checkout")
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

fold("OrderPlaced", function(order, data) order.status, order.coupon, order.amount = "placed", data.coupon, data.amount end)
fold("OrderClosed", function(order, data) order.status = data.status end)

local function close(key, status)
  bus:send("OrderClosed", key, false, nil, { status = status, coupon = redis:get(key).coupon })
end

bus:add_route("/orders/{id}", GET, function(_, _, args)
  local order = redis:get("order-" .. args.id)
  if not order then return HTTP_NOT_FOUND end
  return HTTP_OK, order
end)

bus:add_route("/orders/{id}", POST, function(_, _, args, data)
  local key = "order-" .. args.id
  local code, amount = text(data, "coupon"), whole(data, "amount")
  if not code or not amount then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("OrderPlaced", key, false, nil, { coupon = "coupon-" .. code, amount = amount })
  bus:send("UseRequested", "coupon-" .. code, true, nil, { order = key })
  return HTTP_ACCEPTED
end)

bus:add_route("/orders/{id}/cancel", POST, function(_, _, args, data)
  local key = "order-" .. args.id
  if (redis:get(key) or {}).status ~= "paid" then return HTTP_CONFLICT end
  close(key, "cancelled")
  return HTTP_OK
end)

bus:add_event_listener("CouponDecided", function(_, key, _, data)
  if not data.granted then return close(key, "rejected") end
  bus:call("payments", key, { path = "/charges", json = { amount = redis:get(key).amount },
    idempotency_key = key, answer = "ChargeAnswered" })
end)

bus:add_event_listener("ChargeAnswered", function(_, key, _, outcome)
  close(key, ({ done = "paid", refused = "declined", unknown = "referred" })[bus:effect(outcome)])
end)
