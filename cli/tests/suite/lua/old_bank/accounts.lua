-- A listener counts and writes what the rebuild handler of another type makes of the past.
bus:register("accounts")

local function open()
  local number = redis:incr("accounts")
  return number, { balance = 0, lines = {} }
end

bus:add_event_listener("Wished", function(_, _, correlation, data)
  local number, empty = open()
  redis:set("account-" .. number, empty)
  bus:send("Opened", "account-" .. number, true, correlation, { account = number, wish = data.wish })
end)
bus:add_rebuild_handler("Opened", function(_, key) redis:set(key, select(2, open())) end)

local function booked(_, key, _, data, seconds)
  local account = redis:get(key)
  account.balance = account.balance + data.amount
  account.lines[#account.lines + 1] = { amount = data.amount, at = seconds }
  redis:set(key, account)
end
bus:add_event_listener("Booked", booked)
bus:add_rebuild_handler("Booked", booked)

bus:add_event_listener("Ordered", function(_, key, correlation, order)
  local from, to = "account-" .. order.from, "account-" .. order.to
  local payer = redis:get(from)
  order.accepted = payer ~= nil and redis:get(to) ~= nil and payer.balance >= order.amount
  bus:send("Decided", key, true, correlation, order)
  if not order.accepted then return end
  bus:send("Booked", from, false, correlation, { amount = -order.amount })
  bus:send("Booked", to, true, correlation, { amount = order.amount })
end)

bus:add_receipt_listener("Booked", function(status, kind, key, correlation, booking)
  if status ~= "success" then bus:send(kind, key, false, correlation, booking) end
end)

bus:add_route("/accounts/{number}", "POST", function(_, _, args, cash)
  local account = redis:get("account-" .. args.number)
  if not account or account.balance + cash.amount < 0 then return HTTP_CONFLICT end
  bus:send("Booked", "account-" .. args.number, false, nil, cash)
  return HTTP_ACCEPTED
end)

bus:add_route("/accounts/{number}", "GET", function(_, _, args) return HTTP_OK, redis:get("account-" .. args.number) end)
