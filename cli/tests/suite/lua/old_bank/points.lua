-- A listener and a rebuild handler of one type that differ.
bus:register("points")

bus:add_event_listener("Decided", function(_, _, correlation, order)
  if order.accepted then bus:send("Earned", "points-" .. order.from, false, correlation, { points = order.amount // 10 }) end
end)

local function earn(key, points, how)
  redis:set(key, { points = (redis:get(key) or { points = 0 }).points + points, how = how })
end
bus:add_event_listener("Earned", function(_, key, _, data) earn(key, data.points, "live") end)
bus:add_rebuild_handler("Earned", function(_, key, _, data) earn(key, data.points, "past") end)

bus:add_route("/points/{number}", "GET", function(_, _, args) return HTTP_OK, redis:get("points-" .. args.number) end)
