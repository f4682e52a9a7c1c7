-- What every shop owes: a confirmed order is there in the end, and no order is charged twice.

bus:workload(function(customers, operations, seconds)
  local requests = {}
  for n = 1, operations do
    requests[n] = {
      customer = math.random(0, customers - 1),
      at = math.random() * seconds,
      service = "shop",
      method = "PUT",
      path = "/orders/" .. math.random(1000),
      body = { item = math.random(3), quantity = math.random(2) },
    }
  end
  return requests
end)

bus:inspect(function(asked)
  local requests = {}
  for _, order in ipairs(asked) do
    table.insert(requests, { service = "shop", path = order.path })
    table.insert(requests, { service = "payments", path = string.gsub(order.path, "orders", "charges") .. "" })
  end
  return requests
end)

local confirmed = {}
bus:invariant("confirmed_is_there", function(seen)
  if seen.type ~= "answer" or seen.service ~= "shop" then return end
  if not seen.at_the_end then
    if seen.status == 201 then confirmed[seen.path] = true end
  elseif confirmed[seen.path] and seen.status ~= 200 then
    return false, seen.path .. " was confirmed, and the shop does not know it"
  end
end)

bus:invariant("charged_once", function(seen)
  if seen.type == "answer" and seen.service == "payments" and #seen.body > 1 then
    return false, seen.path .. " has " .. #seen.body .. " charges"
  end
end)
