bus:register("donations")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local gifts = redis:get(key) or {}
    change(gifts, data)
    redis:set(key, gifts)
  end)
end

fold("GiftReceived", function(gifts, data) gifts[data.gift] = data.amount end)

bus:add_route("/campaigns/{id}/gifts/{gift}", POST, function(_, _, args, data)
  local key = "campaign-" .. args.id
  local amount = whole(data, "amount")
  if not amount then return HTTP_BAD_REQUEST end
  if (redis:get(key) or {})[args.gift] then return HTTP_CONFLICT end
  bus:send("GiftReceived", key, false, nil, { gift = args.gift, amount = amount })
  bus:send("GiftsReported", "total-" .. args.id, true, nil, { gifts = { [args.gift] = amount } })
  return HTTP_CREATED
end)

bus:add_event_listener("ReportRequested", function(_, key, _, data)
  local gifts = redis:get(key)
  if gifts then bus:send("GiftsReported", data.to, true, nil, { gifts = gifts }) end
end)
