-- Purchases in the shop and at partners are passed on to the loyalty scheme.
bus:register("feed")

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number <= 1000000 and number or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or {} end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("PurchaseRecorded", function(purchase, data) purchase.message = data end)
fold("PushAcknowledged", function(purchase) purchase.acknowledged = true end)

local function push(key, message)
  bus:send("PurchasePushed", "member-" .. message.member, true, nil, message)
  bus:schedule("PushDue", key, {}, { after = 3, name = "push" })
end

bus:add_route("/purchases/{id}", GET, function(_, _, args) return HTTP_OK, state("purchase-" .. args.id) end)

bus:add_route("/purchases/{id}", POST, function(_, _, args, data)
  local key = "purchase-" .. args.id
  local purchase = state(key)
  local member, amount, origin = text(data, "member"), whole(data, "amount"), text(data, "origin")
  if not member or not amount or (origin ~= "shop" and origin ~= "partner") then return HTTP_BAD_REQUEST end
  if purchase.message then return HTTP_CONFLICT end
  local message = { purchase = key, member = member, amount = amount }
  if origin == "shop" then message.stream, message.version = "shop/" .. args.id, 1 end
  send("PurchaseRecorded", key, message)
  push(key, message)
  return HTTP_ACCEPTED
end)

bus:add_event_listener("PushDue", function(_, key, _, data)
  local purchase = state(key)
  if not purchase.acknowledged then push(key, purchase.message) end
end)
