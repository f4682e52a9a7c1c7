bus:register("ledger")

bus:add_rebuild_handler("Moved", function(_, key, _, data) redis:set(key, (redis:get(key) or 0) + data.pence) end)

local function total()
  local pence = 0
  for _, key in ipairs(redis:keys("acc-*")) do pence = pence + redis:get_unguarded(key) end
  return { pence = pence }
end

bus:add_route("/moves", POST, function(_, _, _, data)
  bus:send("Moved", "acc-" .. data.from, true, nil, { pence = -data.pence })
  bus:send("Moved", "acc-" .. data.to, true, nil, { pence = data.pence })
  bus:send("AuditDue", "acc-" .. data.from, true, nil, {})
  return HTTP_OK, {}
end)

bus:add_route("/total", GET, function() return HTTP_OK, total() end)

bus:add_event_listener("AuditDue", function(_, key) bus:send("Audited", "audit-" .. key, true, nil, total()) end)
