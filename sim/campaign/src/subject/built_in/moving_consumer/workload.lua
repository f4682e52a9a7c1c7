-- Checkouts of one or two orders, before and after the mailer moves.
bus:publisher("shop")

bus:workload(function(customers, operations, seconds)
  local list = {}
  for n = 1, math.min(operations, 30) do
    local orders = { 2 * n, math.random(3) == 1 and 2 * n + 1 or nil }
    local event = { type = "CheckedOut", key = "shop-" .. math.random(4), data = { orders = orders } }
    list[n] = { customer = math.random(0, customers - 1), at = math.random() * seconds, event = event }
  end
  return list
end)

bus:at_the_end("each_order_has_one_mail", function(events)
  local mails = {}
  for _, event in ipairs(events) do
    if event.type == "Mailed" then mails[event.data.order] = (mails[event.data.order] or 0) + 1 end
  end
  for _, event in ipairs(events) do
    for _, order in ipairs(event.type == "CheckedOut" and event.data.orders or {}) do
      if mails[order] ~= 1 then return false, "order " .. order .. " has " .. (mails[order] or 0) .. " mails" end
    end
  end
  return true
end)

local old_has_mailed = false
bus:sometimes("mails of both versions", function(event)
  if event.type ~= "Mailed" then return false end
  old_has_mailed = old_has_mailed or event.data.version == 1
  return old_has_mailed and event.data.version == 2
end)
