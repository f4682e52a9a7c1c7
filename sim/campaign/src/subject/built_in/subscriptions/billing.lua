-- Meters usage, and renews subscriptions by timers.
bus:register("billing")

local METERS, BACKLOG, ROUNDS = 4, 10, 8

-- Each reading brings the next one, so the meters' keys stay behind for many rounds.
bus:add_event_listener("Surged", function()
  for n = 1, METERS * BACKLOG do
    bus:send("Used", "meter-" .. n % METERS, true, nil, { left = ROUNDS })
  end
end)

bus:add_event_listener("Used", function(_, key, _, data)
  if data.left > 1 then bus:send("Used", key, true, nil, { left = data.left - 1 }) end
end)

bus:add_event_listener("Subscribed", function(_, key, _, data)
  bus:schedule("RenewalDue", key, { period = data.period, left = 2 }, { name = "renewal", after = data.period })
end)

bus:add_event_listener("RenewalDue", function(_, key, _, data)
  bus:send("Renewed", key, true, nil, {})
  if data.left > 1 then
    bus:schedule("RenewalDue", key, { period = data.period, left = data.left - 1 }, { name = "renewal", after = data.period })
  end
end)

bus:add_event_listener("Cancelled", function(_, key)
  bus:cancel(key, "renewal")
end)
