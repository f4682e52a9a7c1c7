-- Members join, ask for receipts and leave. The provider keeps its own ledger, which no restore takes back.
local keys = {}

bus:outside("payments", function(request)
  local charge = request.json.member .. " in period " .. request.json.period
  keys[charge] = keys[charge] or request.idempotency_key
  assert(keys[charge] == request.idempotency_key, charge .. " is charged twice")
  return HTTP_CREATED, {}
end)

bus:workload(function(customers, operations, seconds)
  local list = {}
  local function ask(at, method, path, body)
    local customer = math.random(0, customers - 1)
    list[#list + 1] = { customer = customer, at = at, service = "billing", method = method, path = path, body = body }
  end
  for n = 1, math.max(2, operations // 3) do
    local member, at, period = "/members/member-" .. n, math.random() * seconds * 2 / 3, seconds / 12
    ask(at, "POST", member, { seconds = period })
    ask(at + period * (1 + 3 * math.random()), "POST", member .. "/receipts", {})
    if n % 2 == 0 then ask(at + period * 4 * math.random(), "DELETE", member) end
  end
  return list
end)

bus:sometimes("a member is renewed", function(event) return event.type == "Renewed" end)
