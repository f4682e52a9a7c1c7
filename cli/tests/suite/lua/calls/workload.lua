bus:workload(function(customers, operations, seconds)
  local requests = {}
  for n = 1, 10 do
    requests[n] = { customer = n % 2, at = n // 2 * seconds / 6, service = "welcome", path = "/guests/guest-" .. n }
  end
  return requests
end)

local sent = {}
bus:outside("mail", function(request)
  local to = request.json.to
  assert(sent[to] == nil or sent[to] == request.idempotency_key, to .. " gets a second letter")
  sent[to] = request.idempotency_key
  return HTTP_CREATED, { letter = to }
end)

bus:sometimes("welcomed", function(event) return event.type == "Welcomed" end)
