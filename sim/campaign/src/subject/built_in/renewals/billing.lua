-- Charges members once in each period, and those in the club a monthly fee, under the default idempotency keys.
-- Each call ends a chain of handlers, and those emit more or fewer events if they run again after a restore.
bus:register("billing")
bus:outside("payments", { key_lifetime = 86400 })

local PERIODS = { RenewalDue = 4, MonthEnded = 10 }

-- What each kind of person in the club gets at the end of a month.
local MONTHLY = { guest = "Greeted", partner = "fees.v1.Invoiced", regular = "Invoiced" }

for event_type, value in pairs({ Joined = "active", Left = "gone", ReceiptsWanted = "wanted" }) do
  bus:add_rebuild_handler(event_type, function(_, key) redis:set(key, value) end)
end

for event_type, is_in in pairs({ Enrolled = true, Resigned = false }) do
  bus:add_rebuild_handler(event_type, function(_, club, _, data)
    local members = redis:get(club) or {}
    members[data.member] = is_in
    redis:set(club, members)
  end)
end

local function schedule(event_type, key, period, seconds)
  if period > PERIODS[event_type] then return end
  bus:schedule(event_type, key, { period = period, seconds = seconds }, { after = seconds })
end

bus:add_route("/members/{id}", POST, function(_, _, args, data)
  if redis:get(args.id) then return HTTP_CONFLICT end
  bus:send("Joined", args.id, false, nil, {})
  schedule("RenewalDue", args.id, 1, data.seconds)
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

bus:add_route("/club", POST, function(_, _, _, data)
  for _, member in ipairs(data.members) do bus:send("Enrolled", "club", true, nil, { member = member }) end
  schedule("MonthEnded", "club", 1, data.seconds)
  return HTTP_CREATED
end)

bus:add_route("/club/{id}", DELETE, function(_, _, args)
  bus:send("Resigned", "club", true, nil, { member = args.id })
  return HTTP_OK
end)

bus:add_event_listener("RenewalDue", function(_, key, _, data)
  if redis:get(key) ~= "active" then return end
  if redis:get("receipts-" .. key) then bus:send("ReceiptDue", key, true, nil, {}) end
  bus:send("Invoiced", key, true, nil, { item = "period " .. data.period })
  schedule("RenewalDue", key, data.period + 1, data.seconds)
end)

bus:add_event_listener("MonthEnded", function(_, club, _, data)
  for member, is_in in pairs(redis:get(club) or {}) do
    if is_in then bus:send(MONTHLY[member:match("^%a+")], member, true, nil, { item = "month " .. data.period }) end
  end
  schedule("MonthEnded", club, data.period + 1, data.seconds)
end)

for _, event_type in ipairs({ "Invoiced", "fees.v1.Invoiced" }) do
  bus:add_event_listener(event_type, function(_, key, _, invoice)
    local charge = { member = key, item = invoice.item }
    bus:call("payments", key, { path = "/charges", json = charge, about = charge, answer = "Charged" })
  end)
end

bus:add_event_listener("Charged", function(_, key, _, outcome)
  local effect = bus:effect(outcome)
  if effect == "done" then
    bus:send("Renewed", key, true, nil, outcome.about)
  elseif effect == "refused" then
    bus:send("ChargeRefused", key, true, nil, outcome.about)
    bus:call("payments", key, { path = "/reminders", json = outcome.about, answer = "Reminded" })
  else
    -- A new call would have a new key, and could charge twice. A person has to ask the provider.
    bus:send("ChargeUnclear", key, true, nil, outcome.about)
  end
end)
