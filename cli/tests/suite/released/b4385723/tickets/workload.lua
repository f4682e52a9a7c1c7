bus:workload(function(customers, operations, seconds)
  local requests = {}
  for n = 1, operations do -- several customers, so that requests overlap
    requests[n] = { customer = n % customers, at = math.random(0, 9), service = "tickets", path = "/tickets" }
  end
  return requests
end)

local sold = {}
bus:invariant("sold_once", function(seen)
  if seen.type ~= "answer" or seen.status ~= 201 then return end
  if sold[seen.body] then return false, "ticket " .. seen.body .. " was sold twice" end
  sold[seen.body] = true
end)
