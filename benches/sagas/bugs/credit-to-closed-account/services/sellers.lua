local FIXED = false

bus:register("sellers")

local PREFIX = "seller-"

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

local function book(seller, account, amount)
  seller.accounts[account] = (seller.accounts[account] or 0) + amount
end

fold("SellerJoined", function(seller, data) seller.country, seller.account, seller.accounts, seller.sales = data.country, 1, { 0 }, {} end)
fold("SellerMoved", function(seller, data)
  book(seller, seller.account, -data.carried)
  book(seller, data.account, data.carried)
  seller.country, seller.account = data.country, data.account
end)
fold("PaidOut", function(seller, data) book(seller, data.account, -data.amount) end)
fold("DisputeLost", function(seller, data) seller.sales[data.sale].status = "lost" end)
for event_type, entry in pairs({ SaleBooked = { "sold", 1 }, SaleRefunded = { "refunded", -1 }, DisputeOpened = { "disputed", -1 }, DisputeWon = { "won", 1 } }) do
  fold(event_type, function(seller, data)
    book(seller, data.account, entry[2] * data.amount)
    seller.sales[data.sale] = { status = entry[1], amount = data.amount, account = data.account }
  end)
end

local function pay_later(key, name)
  bus:schedule("PayoutDue", key, {}, { after = 7 * 86400, name = "payout-" .. name })
end

local function account_for(seller, sale)
  if FIXED then return seller.account end
  -- BUG: the account that the dispute debited may be closed by now.
  return sale.account
end

bus:add_route("/sellers/{id}", GET, function(_, _, args)
  local seller = redis:get(PREFIX .. args.id)
  if not seller then return HTTP_NOT_FOUND end
  return HTTP_OK, { country = seller.country, account = seller.account, balance = seller.accounts[seller.account] }
end)

create("/sellers/{id}", function(key, data)
  if not text(data.country) then return HTTP_BAD_REQUEST end
  bus:send("SellerJoined", key, false, nil, { country = data.country })
  return HTTP_CREATED
end)

command("/sellers/{id}/country", function(key, seller, data)
  if not text(data.country) then return HTTP_BAD_REQUEST end
  if data.country == seller.country then return HTTP_CONFLICT end
  bus:send("SellerMoved", key, false, nil, { country = data.country, account = seller.account + 1, carried = seller.accounts[seller.account] })
  return HTTP_OK
end)

command("/sellers/{id}/sales/{sale}", function(key, seller, data, args)
  if not whole(data.amount) then return HTTP_BAD_REQUEST end
  if seller.sales[args.sale] then return HTTP_CONFLICT end
  bus:send("SaleBooked", key, false, nil, { sale = args.sale, amount = data.amount, account = seller.account })
  pay_later(key, args.sale)
  return HTTP_CREATED
end)

for verb, event_type in pairs({ refund = "SaleRefunded", dispute = "DisputeOpened" }) do
  command("/sellers/{id}/sales/{sale}/" .. verb, function(key, seller, _, args)
    local sale = seller.sales[args.sale]
    if not sale then return HTTP_NOT_FOUND end
    if sale.status ~= "sold" then return HTTP_CONFLICT end
    bus:send(event_type, key, false, nil, { sale = args.sale, amount = sale.amount, account = seller.account })
    return HTTP_OK
  end)
end

command("/sellers/{id}/sales/{sale}/verdict", function(key, seller, data, args)
  local sale = seller.sales[args.sale]
  if data.result ~= "won" and data.result ~= "lost" then return HTTP_BAD_REQUEST end
  if not sale then return HTTP_NOT_FOUND end
  if sale.status ~= "disputed" then return HTTP_CONFLICT end
  if data.result == "won" then
    local account = account_for(seller, sale)
    bus:send("DisputeWon", key, false, nil, { sale = args.sale, amount = sale.amount, account = account })
    pay_later(key, args.sale)
  else
    bus:send("DisputeLost", key, false, nil, { sale = args.sale })
  end
  return HTTP_OK
end)

on("PayoutDue", function(key)
  local seller = read(key)
  local amount = seller.accounts[seller.account]
  if amount > 0 then bus:send("PaidOut", key, false, nil, { amount = amount, account = seller.account }) end
end)
