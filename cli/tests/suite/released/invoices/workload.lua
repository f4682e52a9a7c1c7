bus:outside("bank", function() return HTTP_CREATED, {} end)

bus:workload(function(customers, _, seconds)
  local list = {}
  for n = 1, 20 do
    list[n] = { customer = n % customers, at = seconds * n / 30, service = "billing", path = "/members/member-" .. n }
  end
  return list
end)
