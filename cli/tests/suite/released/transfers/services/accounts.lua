-- Each transfer is one commit, so the total is always 0. Up to 0.7.0, a GET could show another one.
bus:register("accounts")
bus:add_rebuild_handler("Posted", function(_, key, _, data) redis:set(key, (redis:get(key) or 0) + data.pence) end)

local ACCOUNTS = { "cash", "fees", "loans", "taxes" }

bus:add_route("/transfers", POST, function()
  for place, account in ipairs(ACCOUNTS) do
    bus:send("Posted", account, true, nil, { pence = place == 1 and 1 - #ACCOUNTS or 1 })
  end
  return HTTP_CREATED
end)

-- It also refuses with that total, since a refusal shows states too.
bus:add_route("/total", GET, function(_, _, args)
  local total = 0
  for _, account in ipairs(ACCOUNTS) do
    bus:guard(account)
    total = total + (redis:get(account) or 0)
  end
  return args.refuse and HTTP_CONFLICT or HTTP_OK, { pence = total }
end)
