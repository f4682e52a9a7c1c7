-- The old release.
bus:register("mails")

local function mail(event_type, key, correlation, data)
  bus:send("Mailed", "mails-" .. key, true, nil, { of = event_type, n = data.n, release = "old" })
end

bus:add_event_listener("Ordered", mail)
bus:add_event_listener("Reminded", mail)
