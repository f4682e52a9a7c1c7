local FIXED = false

bus:register("coupons")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local coupon = redis:get(key) or {}
    change(coupon, data)
    redis:set(key, coupon)
  end)
end

fold("CouponIssued", function(coupon, data) coupon.left = data.uses end)
fold("UseTaken", function(coupon) coupon.left = coupon.left - 1 end)
fold("UseReturned", function(coupon) coupon.left = coupon.left + 1 end)

bus:add_route("/coupons/{id}", GET, function(_, _, args)
  local coupon = redis:get("coupon-" .. args.id)
  if not coupon then return HTTP_NOT_FOUND end
  return HTTP_OK, coupon
end)

bus:add_route("/coupons/{id}", POST, function(_, _, args, data)
  local key = "coupon-" .. args.id
  local uses = whole(data, "uses")
  if not uses then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("CouponIssued", key, false, nil, { uses = uses })
  return HTTP_CREATED
end)

bus:add_event_listener("UseRequested", function(_, key, _, data)
  local coupon = redis:get(key)
  local granted = coupon ~= nil and coupon.left > 0
  if granted then bus:send("UseTaken", key, false, nil, data) end
  bus:send("CouponDecided", data.order, true, nil, { granted = granted })
end)

bus:add_event_listener("OrderClosed", function(_, key, _, data)
  if FIXED then
    if data.status ~= "declined" and data.status ~= "cancelled" then return end
  else
    -- BUG: an order whose charge has failed keeps the use that it took beforehand.
    if data.status ~= "cancelled" then return end
  end
  bus:send("UseReturned", data.coupon, true, nil, { order = key })
end)
