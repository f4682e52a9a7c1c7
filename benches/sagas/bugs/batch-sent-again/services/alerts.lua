local FIXED = false

bus:register("alerts")
bus:outside("helpdesk", { key_lifetime = 1e10 })

local function text(data, field)
  return type(data) == "table" and type(data[field]) == "string" and data[field] or nil
end

local BATCH_SIZE, ROUNDS = 5, 4

local function new_team() return { raised = 0, queue = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local team = redis:get(key) or new_team()
    change(team, data)
    redis:set(key, team)
  end)
end

fold("AlertRaised", function(team, data)
  team.raised = data.number
  table.insert(team.queue, data)
end)
for _, event_type in ipairs({ "BatchDelivered", "BatchReferred" }) do
  fold(event_type, function(team, data)
    for _ = 1, data.size do table.remove(team.queue, 1) end
  end)
end

local function post(key, size, round, place)
  local alert = redis:get(key).queue[place]
  local message = { text = alert.text }
  if FIXED then
    message.id = key .. "/" .. alert.number
  else
    -- BUG: each round makes new ids, also for the alerts that have already arrived.
    message.id = key .. "/" .. alert.number .. "/" .. round
  end
  bus:call("helpdesk", key, { path = "/tickets", json = message, deadline = 30, answer = "HelpdeskAnswered",
    about = { alert = alert.number, size = size, round = round, place = place } })
end

local function dispatch_later(key, round) bus:schedule("DispatchDue", key, { round = round }, { after = 5 }) end

local function finish(key, event_type, size)
  if #redis:get(key).queue > size then dispatch_later(key, 1) end
  bus:send(event_type, key, false, nil, { size = size })
end

bus:add_route("/teams/{id}", GET, function(_, _, args)
  local team = redis:get("team-" .. args.id)
  if not team then return HTTP_NOT_FOUND end
  return HTTP_OK, team
end)

bus:add_route("/teams/{id}/alerts", POST, function(_, _, args, data)
  local key = "team-" .. args.id
  if not text(data, "text") then return HTTP_BAD_REQUEST end
  local team = redis:get(key) or new_team()
  bus:send("AlertRaised", key, false, nil, { number = team.raised + 1, text = data.text })
  if #team.queue == 0 then dispatch_later(key, 1) end
  return HTTP_ACCEPTED
end)

bus:add_event_listener("DispatchDue", function(_, key, _, data)
  post(key, math.min(#redis:get(key).queue, BATCH_SIZE), data.round, 1)
end)

bus:add_event_listener("HelpdeskAnswered", function(_, key, _, outcome)
  local batch = outcome.about
  if bus:effect(outcome) ~= "done" then
    if batch.round < ROUNDS then dispatch_later(key, batch.round + 1) else finish(key, "BatchReferred", batch.size) end
  elseif batch.place < batch.size then
    post(key, batch.size, batch.round, batch.place + 1)
  else
    finish(key, "BatchDelivered", batch.size)
  end
end)
