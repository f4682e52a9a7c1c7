-- A route, a receipt listener and a listener write the same value, one after the other.
bus:register("transfers")

bus:add_route("/transfers", "POST", function(_, _, _, order)
  local number = redis:incr("transfers")
  redis:set("transfer-" .. number, { "ordered" })
  bus:send("Ordered", "transfer-" .. number, true, nil, order)
  return HTTP_ACCEPTED, { number = number }
end)

local function note(key, step)
  local steps = redis:get(key)
  steps[#steps + 1] = step
  redis:set(key, steps)
end

bus:add_receipt_listener("Ordered", function(status, _, key) note(key, status) end)
bus:add_event_listener("Decided", function(_, key, _, order) note(key, order.accepted and "accepted" or "refused") end)

bus:add_route("/transfers/{number}", "GET", function(_, _, args) return HTTP_OK, redis:get("transfer-" .. args.number) end)
