do
  local held, closed, taken = {}, {}, {}
  bus:outside("warehouse", function(request)
    local order, product = request.json.order, request.json.product
    if request.path == "/release" then
      if held[order] then taken[held[order]] = taken[held[order]] - 1 end
      held[order], closed[order] = nil, true
    elseif not held[order] then
      if closed[order] or (taken[product] or 0) >= 10 then
        closed[order] = true
        return HTTP_GONE, { error = "not available" }
      end
      held[order], taken[product] = product, (taken[product] or 0) + 1
    end
    return HTTP_OK, { order = order }
  end)
end

bus:outside("payments", function(request)
  if request.json.amount > 5000 then return 402, { error = "declined" } end
  return HTTP_CREATED, { charge = request.idempotency_key }
end)
