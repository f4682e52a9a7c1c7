-- Charges members once in each period, under the default idempotency keys.
bus:register("billing")
bus:outside("payments")

local PERIODS = 4

for event_type, value in pairs({ Joined = "active", Left = "gone", ReceiptsWanted = "wanted" }) do
  bus:add_rebuild_handler(event_type, function(_, key) redis:set(key, value) end)
end

local function renew_later(key, period, seconds)
  bus:schedule("RenewalDue", key, { period = period, seconds = seconds }, { after = seconds })
end

bus:add_route("/members/{id}", POST, function(_, _, args, data)
  if redis:get(args.id) then return HTTP_CONFLICT end
  bus:send("Joined", args.id, false, nil, {})
  renew_later(args.id, 1, data.seconds)
  return HTTP_CREATED
end)

bus:add_route("/members/{id}", DELETE, function(_, _, args)
  bus:send("Left", args.id, false, nil, {})
  bus:cancel(args.id, "RenewalDue")
  return HTTP_OK
end)

bus:add_route("/members/{id}/receipts", POST, function(_, _, args)
  bus:send("ReceiptsWanted", "receipts-" .. args.id, true, nil, {})
  return HTTP_OK
end)

bus:add_event_listener("RenewalDue", function(_, key, _, data)
  if redis:get(key) ~= "active" then return end
  -- The timer comes first, so it has the same id if this step runs again.
  if data.period < PERIODS then renew_later(key, data.period + 1, data.seconds) end
  -- The call may then have another place.
  if redis:get("receipts-" .. key) then bus:send("ReceiptDue", key, true, nil, {}) end
  bus:call("payments", key, { path = "/charges", json = { member = key, period = data.period }, answer = "Charged" })
end)

bus:add_event_listener("Charged", function(_, key, _, outcome)
  if outcome.status == HTTP_CREATED then bus:send("Renewed", key, true, nil, {}) end
end)
