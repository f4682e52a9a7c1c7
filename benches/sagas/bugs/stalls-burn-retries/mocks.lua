do
  local replies, count = {}, 0
  bus:outside("agent", function(request)
    local id = request.idempotency_key
    if not replies[id] then
      count = count + 1
      replies[id] = { passed = count % 3 ~= 0 }
    end
    return HTTP_OK, replies[id]
  end)
end
