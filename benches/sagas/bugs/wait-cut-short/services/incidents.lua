local FIXED = false

bus:register("incidents")

local PREFIX = "incident-"

local function text(value)
  return type(value) == "string" and #value <= 64 and value:match("^[%w_.@-]+$") or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local state = redis:get(key) or {}
    change(state, data)
    redis:set(key, state)
  end)
end

local function statuses(by_type)
  for event_type, status in pairs(by_type) do fold(event_type, function(state) state.status = status end) end
end

local function read(key)
  bus:guard(key)
  return redis:get(key)
end

local function on(event_type, react)
  bus:add_event_listener(event_type, function(_, key, _, data) react(key, data) end)
end

local function create(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    if read(key) then return HTTP_CONFLICT end
    return act(key, type(data) == "table" and data or {}, args)
  end)
end

local function command(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    local state = read(key)
    if not state then return HTTP_NOT_FOUND end
    return act(key, state, type(data) == "table" and data or {}, args)
  end)
end

local function view(path, fields)
  bus:add_route(path, GET, function(_, _, args)
    local state, shown = redis:get(PREFIX .. args.id), {}
    if not state then return HTTP_NOT_FOUND end
    for _, field in ipairs(fields) do shown[field] = state[field] end
    return HTTP_OK, shown
  end)
end

local CHAIN, WAIT = { "primary", "secondary", "manager" }, 900

fold("IncidentRaised", function(incident, data) incident.status, incident.title, incident.round, incident.notes = "firing", data.title, 1, 0 end)
fold("IncidentReopened", function(incident, data) incident.status, incident.round = "firing", data.round end)
fold("Paged", function(incident, data) incident.level = data.level end)
fold("NoteAdded", function(incident) incident.notes = incident.notes + 1 end)
statuses({ IncidentAcknowledged = "acknowledged", IncidentResolved = "resolved" })

local function page(key, round, level)
  bus:send("Paged", key, false, nil, { round = round, level = level, role = CHAIN[level] })
  if level < #CHAIN then
    bus:schedule("EscalationDue", key, { round = round }, { after = WAIT, name = "escalation-" .. round })
  end
end

view("/incidents/{id}", { "status", "title", "round", "level", "notes" })

create("/incidents/{id}", function(key, data)
  if not text(data.title) then return HTTP_BAD_REQUEST end
  bus:send("IncidentRaised", key, false, nil, { title = data.title })
  page(key, 1, 1)
  return HTTP_CREATED
end)

command("/incidents/{id}/acknowledge", function(key, incident, data)
  if not text(data.user) then return HTTP_BAD_REQUEST end
  if incident.status ~= "firing" then return HTTP_CONFLICT end
  bus:send("IncidentAcknowledged", key, false, nil, { user = data.user })
  return HTTP_OK
end)

command("/incidents/{id}/resolve", function(key, incident)
  if incident.status == "resolved" then return HTTP_CONFLICT end
  bus:send("IncidentResolved", key, false, nil, {})
  return HTTP_OK
end)

command("/incidents/{id}/reopen", function(key, incident)
  if incident.status == "firing" then return HTTP_CONFLICT end
  bus:send("IncidentReopened", key, false, nil, { round = incident.round + 1 })
  page(key, incident.round + 1, 1)
  return HTTP_OK
end)

command("/incidents/{id}/notes", function(key, _, data)
  if not text(data.text) then return HTTP_BAD_REQUEST end
  bus:send("NoteAdded", key, false, nil, { text = data.text })
  return HTTP_CREATED
end)

on("EscalationDue", function(key, due)
  local incident = read(key)
  -- BUG: the wait of an earlier round ends that of this one.
  if FIXED and due.round ~= incident.round then return end
  if incident.status ~= "firing" or incident.level == #CHAIN then return end
  page(key, incident.round, incident.level + 1)
end)
