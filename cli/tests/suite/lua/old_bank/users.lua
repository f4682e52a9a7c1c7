-- Routes write the state and count; the rebuild handlers make the same of the past.
bus:register("users")

local function wish(name)
  local number = redis:incr("wishes")
  redis:set("wish-" .. number, { name = name })
  return number
end

bus:add_route("/users/{name}", "PUT", function(_, _, args)
  if redis:get("user-" .. args.name) then return HTTP_CONFLICT end
  redis:set("user-" .. args.name, { accounts = {} })
  bus:send("Joined", "user-" .. args.name, true, nil, {})
  return HTTP_CREATED
end)
bus:add_rebuild_handler("Joined", function(_, key) redis:set(key, { accounts = {} }) end)

bus:add_route("/users/{name}/accounts", "POST", function(_, _, args)
  if not redis:get("user-" .. args.name) then return HTTP_NOT_FOUND end
  local number = wish(args.name)
  bus:send("Wished", "wish-" .. number, true, number, { wish = number, name = args.name })
  return HTTP_ACCEPTED, { wish = number }
end)
bus:add_rebuild_handler("Wished", function(_, _, _, data) wish(data.name) end)

local function opened(_, _, _, data)
  local owner = "user-" .. redis:get("wish-" .. data.wish).name
  local user = redis:get(owner)
  user.accounts[#user.accounts + 1] = data.account
  redis:set(owner, user)
end
bus:add_event_listener("Opened", opened)
bus:add_rebuild_handler("Opened", opened)

bus:add_route("/users/{name}", "GET", function(_, _, args) return HTTP_OK, redis:get("user-" .. args.name) end)
