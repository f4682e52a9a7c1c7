-- A shop whose events meet both releases of mails.
bus:publisher("shop")

bus:workload(function(customers, operations, seconds)
  local list = {}
  for n = 1, operations do
    local event_type = ({ "Ordered", "Ordered", "Reminded", "Cancelled" })[math.random(4)]
    local event = { type = event_type, key = "order-" .. math.random(8), data = { n = n } }
    list[n] = { customer = math.random(0, customers - 1), at = math.random() * seconds, event = event }
  end
  return list
end)

bus:at_the_end("each_order_is_mailed_once", function(events)
  local mailed = {}
  for _, event in ipairs(events) do
    if event.type == "Mailed" then
      if mailed[event.data.n] then return false, "event " .. event.data.n .. " is mailed twice" end
      mailed[event.data.n] = true
    end
  end
  for _, event in ipairs(events) do
    if event.type == "Ordered" and not mailed[event.data.n] then
      return false, "event " .. event.data.n .. " is never mailed"
    end
  end
  return true
end)

local new_has_mailed = false
bus:sometimes("both releases at work", function(event)
  if event.type ~= "Mailed" then return false end
  new_has_mailed = new_has_mailed or event.data.release == "new"
  return new_has_mailed and event.data.release == "old"
end)
