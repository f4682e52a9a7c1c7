-- In the end, an order that has bought nothing has used no coupon.
bus:at_the_end("only_purchases_use_coupons", function(events)
  local uses, statuses = {}, {}
  for _, event in ipairs(events) do
    if event.type == "UseTaken" then uses[event.data.order] = event.key end
    if event.type == "UseReturned" then uses[event.data.order] = nil end
    if event.type == "OrderClosed" then statuses[event.key] = event.data.status end
  end
  for order, coupon in pairs(uses) do
    if statuses[order] == "declined" or statuses[order] == "cancelled" then
      return false, order .. " is " .. statuses[order] .. ", and keeps a use of " .. coupon
    end
  end
end)
