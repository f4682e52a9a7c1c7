bus:register("ledger")

bus:add_event_listener("Moved", function(event_type, key, correlation, data)
  if data.poison then error("there is no such entry") end
  bus:send("Entered", "ledger of " .. key, true, nil, { pence = data.pence })
end)

bus:add_rebuild_handler("Entered", function(event_type, key, correlation, data)
  redis:set("sum", (redis:get("sum") or 0) + data.pence)
end)
