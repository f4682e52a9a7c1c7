bus:register("ledger")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

local function text(data, field)
  return type(data) == "table" and type(data[field]) == "string" and data[field] or nil
end

bus:add_rebuild_handler("EntryPosted", function(_, key, _, data) redis:set(key, data) end)

bus:add_route("/entries/{id}", POST, function(_, _, args, data)
  local key = "entry-" .. args.id
  local from, to, amount = text(data, "from"), text(data, "to"), whole(data, "amount")
  if not from or not to or from == to or not amount then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  local lines = { ["account-" .. from] = -amount, ["account-" .. to] = amount }
  bus:send("EntryPosted", key, false, nil, { lines = lines })
  for account, change in pairs(lines) do
    bus:send("AccountMoved", account, true, nil, { entry = key, change = change })
  end
  return HTTP_CREATED
end)
