-- The new release: it takes Cancelled, and no longer Reminded.
bus:register("mails")

local function mail(event_type, key, correlation, data)
  bus:send("Mailed", "mails-" .. key, true, nil, { of = event_type, n = data.n, release = "new" })
end

bus:add_event_listener("Ordered", mail)
bus:add_event_listener("Cancelled", mail)
