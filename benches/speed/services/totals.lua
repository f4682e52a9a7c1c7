-- Steps that touch many keys.
bus:register("totals")

bus:add_rebuild_handler("Moved", function(_, key, _, data) redis:set(key, (redis:get(key) or 0) + data.pence) end)
bus:add_rebuild_handler("Opened", function(_, key) redis:set(key, 0) end)

bus:add_route("/total/{count}", GET, function()
  local pence = 0
  for _, key in ipairs(redis:keys("account-*")) do pence = pence + redis:get(key) end
  return HTTP_OK, { pence = pence }
end)

bus:add_route("/sends/{prefix}/{count}", POST, function(_, _, args)
  for number = 1, tonumber(args.count) do bus:send("Opened", args.prefix .. number, false, nil, {}) end
  return HTTP_OK
end)

bus:add_route("/guards/{prefix}/{count}", POST, function(_, _, args)
  for number = 1, tonumber(args.count) do bus:guard(args.prefix .. number) end
  bus:send("Opened", args.prefix, true, nil, {})
  return HTTP_OK
end)
