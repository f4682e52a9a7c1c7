-- Eight orders are placed, each with 15 minutes to pay. Most are paid a second later.
bus:workload(function(customers, operations, seconds)
  local requests = {}
  for id = 1, 8 do
    local path, at = "/orders/" .. id, math.random() * seconds
    table.insert(requests, { customer = id % customers, at = at,
                             service = "orders", path = path, body = { pay_within = 900 } })
    if id % 4 > 0 then
      table.insert(requests, { customer = id % customers, at = at + 1, after = { #requests },
                               service = "orders", path = path .. "/pay" })
    end
  end
  return requests
end)

require("invariants")
