-- No order is closed as cancelled while the warehouse's last word is that it holds its goods.
do
  local held = {}
  bus:invariant("cancelled_orders_hold_nothing", function(event)
    if event.type == "ReserveAnswered" and event.data.status == 200 then held[event.key] = true end
    if event.type == "ReleaseAnswered" and event.data.status == 200 then held[event.key] = nil end
    if event.type == "OrderCancelled" and held[event.key] then return false, event.key .. " is cancelled with goods reserved" end
  end)
end
