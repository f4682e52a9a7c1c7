-- Two mistakes under one promise: neither paying nor lending demands that the purse is as it was read.
bus:register("purses")

bus:add_rebuild_handler("Moved", function(_, key, _, data)
  redis:set(key, { pence = (redis:get(key) or { pence = 0 }).pence + data.pence })
end)

local function has(id, pence)
  return (redis:get_unguarded("purse-" .. id) or { pence = 0 }).pence >= pence
end

bus:add_route("/purses/{id}/fill", POST, function(_, _, args, data)
  log:info("filling " .. args.id)
  bus:send("Moved", "purse-" .. args.id, true, nil, data)
  return HTTP_OK, { purse = args.id }
end)

bus:add_route("/purses/{id}/pay", POST, function(_, _, args, data)
  if not has(args.id, data.pence) then return HTTP_CONFLICT end
  bus:send("Moved", "purse-" .. args.id, --[[pay]] true, nil, { pence = -data.pence })
  return HTTP_OK
end)

bus:add_route("/purses/{id}/lend", POST, function(_, _, args, data)
  if not has(args.id, data.pence) then return HTTP_CONFLICT end
  bus:send("Moved", "purse-" .. args.id, --[[lend]] true, nil, { pence = -data.pence })
  return HTTP_OK
end)
