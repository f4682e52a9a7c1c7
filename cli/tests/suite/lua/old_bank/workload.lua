-- dacapo: old
bus:workload(function(customers, operations, seconds)
  local list = { { service = "users", method = "PUT", path = "/users/ann" } }
  for place = 2, 4 do
    list[place] = { customer = place % customers, service = "users", path = "/users/ann/accounts", after = { 1 } }
  end
  for place = 5, math.min(operations, 40) do
    local request = { service = "transfers", path = "/transfers", body = { from = 1, to = math.random(3), amount = 400 } }
    if place % 2 == 0 then
      request = { service = "accounts", path = "/accounts/1", body = { amount = place % 4 == 0 and 525.5 or -400 } }
    end
    request.customer, request.at = place % customers, math.random(4) * seconds / 5
    list[place] = request
  end
  return list
end)

local held = {}
bus:invariant("no_overdraft", function(event)
  if event.type ~= "Booked" then return true end
  held[event.key] = (held[event.key] or 0) + event.data.amount
  return held[event.key] >= 0, event.key .. " holds " .. held[event.key]
end)

bus:invariant("numbers_are_given_once", function(event)
  return event.version == 1 or not ({ Wished = true, Opened = true, Ordered = true })[event.type]
end)
