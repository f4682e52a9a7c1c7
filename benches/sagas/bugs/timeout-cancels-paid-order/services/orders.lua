local FIXED = false

bus:register("orders")
bus:outside("bank", { key_lifetime = 1e10 })

local PREFIX = "order-"

local function whole(value, most)
  local number = type(value) == "number" and math.tointeger(value)
  return number and number > 0 and number <= (most or 1000000) and number or nil
end

local function text(value)
  return type(value) == "string" and #value <= 64 and value:match("^[%w_.@-]+$") or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local state = redis:get(key) or {}
    change(state, data)
    redis:set(key, state)
  end)
end

local function statuses(by_type)
  for event_type, status in pairs(by_type) do fold(event_type, function(state) state.status = status end) end
end

local function read(key)
  bus:guard(key)
  return redis:get(key)
end

local function on(event_type, react)
  bus:add_event_listener(event_type, function(_, key, _, data) react(key, data) end)
end

local function create(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    if read(key) then return HTTP_CONFLICT end
    return act(key, type(data) == "table" and data or {}, args)
  end)
end

local function command(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    local state = read(key)
    if not state then return HTTP_NOT_FOUND end
    return act(key, state, type(data) == "table" and data or {}, args)
  end)
end

local function view(path, fields)
  bus:add_route(path, GET, function(_, _, args)
    local state, shown = redis:get(PREFIX .. args.id), {}
    if not state then return HTTP_NOT_FOUND end
    for _, field in ipairs(fields) do shown[field] = state[field] end
    return HTTP_OK, shown
  end)
end

local PRICES = { beans = 1200, filter = 400, grinder = 6500 }

fold("OrderOpened", function(order) order.status, order.total = "open", 0 end)
fold("ItemAdded", function(order, data) order.total = order.total + data.amount end)
fold("CheckedOut", function(order, data) order.status, order.account = "paying", data.account end)
statuses({ OrderPaid = "paid", OrderCancelled = "cancelled", OrderShipped = "shipped", RefundRequested = "refunding", OrderRefunded = "refunded" })

local function collect(key, amount, account)
  bus:call("bank", key, { path = "/debits", json = { reference = key, amount = amount, account = account }, answer = "DebitAnswered", deadline = 60 })
end

local function refund(key, amount)
  bus:call("bank", key, { path = "/refunds", json = { reference = key, amount = amount }, answer = "RefundAnswered" })
end

view("/orders/{id}", { "status", "total" })

create("/orders/{id}", function(key)
  bus:send("OrderOpened", key, false, nil, {})
  bus:schedule("BasketDue", key, {}, { after = 86400 })
  return HTTP_CREATED
end)

command("/orders/{id}/items", function(key, order, data)
  if not PRICES[data.item] or not whole(data.quantity) then return HTTP_BAD_REQUEST end
  if order.status ~= "open" then return HTTP_CONFLICT end
  bus:send("ItemAdded", key, false, nil, { item = data.item, quantity = data.quantity, amount = PRICES[data.item] * data.quantity })
  return HTTP_OK
end)

command("/orders/{id}/checkout", function(key, order, data)
  if not text(data.account) then return HTTP_BAD_REQUEST end
  if order.status ~= "open" or order.total == 0 then return HTTP_CONFLICT end
  bus:send("CheckedOut", key, false, nil, { amount = order.total, account = data.account })
  bus:cancel(key, "BasketDue")
  collect(key, order.total, data.account)
  return HTTP_ACCEPTED
end)

command("/orders/{id}/ship", function(key, order)
  if order.status ~= "paid" then return HTTP_CONFLICT end
  bus:send("OrderShipped", key, false, nil, {})
  return HTTP_OK
end)

command("/orders/{id}/refund", function(key, order)
  if order.status ~= "paid" then return HTTP_CONFLICT end
  bus:send("RefundRequested", key, false, nil, { amount = order.total })
  refund(key, order.total)
  return HTTP_ACCEPTED
end)

local function has_failed(outcome)
  if FIXED then return outcome.status == 402 end
  -- BUG: a debit that timed out may have been made.
  return outcome.status == 402 or outcome.status == nil
end

on("DebitAnswered", function(key, outcome)
  local order = read(key)
  if bus:effect(outcome) == "done" then
    bus:send("OrderPaid", key, false, nil, { amount = order.total })
  elseif has_failed(outcome) then
    bus:send("OrderCancelled", key, false, nil, { reason = "payment" })
  else
    collect(key, order.total, order.account)
  end
end)

on("RefundAnswered", function(key, outcome)
  local order = read(key)
  if bus:effect(outcome) ~= "done" then return refund(key, order.total) end
  bus:send("OrderRefunded", key, false, nil, { amount = order.total })
end)

on("BasketDue", function(key)
  if read(key).status == "open" then bus:send("OrderCancelled", key, false, nil, { reason = "abandoned" }) end
end)
