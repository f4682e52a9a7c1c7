-- For approvals.lua: order 1 is paid once it is approved. Order 2 never is.
bus:workload(function()
  local list = {
    { path = "/orders/1", body = { amount = 5 }, after = {}, at = 1.5 },
    { path = "/orders/1/pay", after = { 1 },
      after_event = { type = "Approved", key = "order-${1.id}", data = { amount = 5 }, delay = 2 } },
    { path = "/orders/2", body = { amount = 500 }, customer = 1, after_event = { type = "Placed", key = "order-1" } },
    { path = "/orders/2/pay", after_event = { type = "Approved", key = "order-2" } },
    { path = "/orders/2/pay", after_event = { type = "Approved", data = { amount = 500 } } },
    { path = "/orders/2/pay", after = { 4 } },
  }
  for _, request in ipairs(list) do request.service = "orders" end
  return list
end)
