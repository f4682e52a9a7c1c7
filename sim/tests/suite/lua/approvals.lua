-- An order is approved an hour after it was placed, unless it is too large. Only then can it be paid.
bus:register("orders")

for _, event_type in ipairs({ "Placed", "Approved", "Paid" }) do
  bus:add_rebuild_handler(event_type, function(_, key) redis:set(key, { last = event_type }) end)
end

bus:add_route("/orders/{id}", POST, function(_, _, args, data)
  local key = "order-" .. args.id
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("Placed", key, false, nil, {})
  if data.amount < 100 then bus:schedule("Approved", key, { amount = data.amount }, { after = 3600 }) end
  return HTTP_CREATED, { id = args.id }
end)

bus:add_route("/orders/{id}/pay", POST, function(_, _, args)
  local key = "order-" .. args.id
  if (redis:get(key) or {}).last ~= "Approved" then return HTTP_CONFLICT end
  bus:send("Paid", key, false, nil, {})
  return HTTP_OK
end)
