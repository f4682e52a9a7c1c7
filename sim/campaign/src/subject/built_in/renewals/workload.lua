-- Members join, ask for receipts and leave. The provider keeps its own ledger, which no restore takes back.
local keys = {}

local WITHOUT_FUNDS = "regular-1"

bus:outside("payments", function(request)
  local intent = request.path .. " for " .. request.json.member .. " in " .. request.json.item
  keys[intent] = keys[intent] or request.idempotency_key
  assert(keys[intent] == request.idempotency_key, intent .. " takes effect twice")
  if request.path == "/charges" and request.json.member == WITHOUT_FUNDS then return HTTP_PAYMENT_REQUIRED, {} end
  return HTTP_CREATED, {}
end)

bus:workload(function(customers, operations, seconds)
  local list = {}
  local function ask(at, method, path, body)
    local customer = math.random(0, customers - 1)
    list[#list + 1] = { customer = customer, at = at, service = "billing", method = method, path = path, body = body }
  end
  for n = 1, math.max(2, operations // 5) do
    local member, at, period = "/members/member-" .. n, math.random() * seconds * 2 / 3, seconds / 12
    ask(at, "POST", member, { seconds = period })
    ask(at + period * (1 + 3 * math.random()), "POST", member .. "/receipts", {})
    if n % 2 == 0 then ask(at + period * 4 * math.random(), "DELETE", member) end
  end
  local club, month = { "partner-1", "partner-2", WITHOUT_FUNDS }, seconds / 12
  ask(seconds * math.random() / 2, "DELETE", "/club/partner-1")
  for n = 1, 10 do
    club[#club + 1] = "guest-" .. n
    ask(month * (n + math.random() / 2), "DELETE", "/club/guest-" .. n)
  end
  ask(0, "POST", "/club", { members = club, seconds = month })
  return list
end)

bus:sometimes("a member is renewed", function(event) return event.type == "Renewed" end)
bus:sometimes("a charge is refused", function(event) return event.type == "ChargeRefused" end)
