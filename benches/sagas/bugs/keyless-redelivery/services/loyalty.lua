local FIXED = false

bus:register("loyalty")

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { points = 0, handled = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("PointsAwarded", function(member, data)
  member.points = member.points + data.points
  if data.mark then member.handled[data.mark] = true end
end)

bus:add_route("/members/{id}", GET, function(_, _, args) return HTTP_OK, state("member-" .. args.id) end)

local function mark_of(message)
  if message.stream then return message.stream .. "@" .. message.version end
  if FIXED then
    return message.purchase
  else
    -- BUG: the saga warns and goes on, so each delivery issues its command again.
    log:warn("a message has no stream and version")
    return nil
  end
end

bus:add_event_listener("PurchasePushed", function(_, key, _, data)
  local member = state(key)
  local mark = mark_of(data)
  if not member.handled[mark] then send("PointsAwarded", key, { purchase = data.purchase, points = data.amount, mark = mark }) end
  bus:send("PushAcknowledged", data.purchase, true, nil, {})
end)
