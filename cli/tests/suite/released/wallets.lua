-- Counts the payments of each wallet. `make-annexes` first runs it without the line that folds `Debited`.
bus:register("wallets")

local function count(_, key) redis:set(key, (redis:get(key) or 0) + 1) end
bus:add_rebuild_handler("Credited", count)
bus:add_rebuild_handler("Debited", count)

bus:add_route("/wallets/{id}", POST, function(_, _, args, data)
  local number = (redis:get(args.id) or 0) + 1
  bus:send("Credited", args.id, false, nil, {})
  return HTTP_CREATED, { number = number, note = data.note }
end)

bus:add_event_listener("Audited", function() error("the auditor is away") end)
