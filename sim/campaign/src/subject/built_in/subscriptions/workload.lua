-- Customers come and go during a surge of usage. Periods are short, so that changes meet timers that are firing.
bus:publisher("shop")

bus:workload(function(customers, operations, seconds)
  local list = {}
  local function publish(at, event_type, key, data)
    local event = { type = event_type, key = key, data = data }
    list[#list + 1] = { customer = math.random(0, customers - 1), at = at, event = event }
  end
  local surge = math.random() * seconds / 2
  publish(surge, "Surged", "meters", {})
  for n = 1, (operations - 1) // 2 do
    local at = surge + math.random() ^ 3 * seconds / 3
    local period = ({ 0, 0.002, 0.02, seconds / 8 })[math.random(4)]
    publish(at, "Subscribed", "sub-" .. n, { period = period })
    publish(at + period, n % 2 == 0 and "Cancelled" or "Subscribed", "sub-" .. n, { period = period })
  end
  return list
end)
