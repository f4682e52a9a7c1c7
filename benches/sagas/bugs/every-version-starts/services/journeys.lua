local FIXED = false

bus:register("journeys")

local PREFIX = "journey-"

local function whole(value, most)
  local number = type(value) == "number" and math.tointeger(value)
  return number and number > 0 and number <= (most or 1000000) and number or nil
end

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

fold("JourneyCreated", function(journey) journey.versions, journey.contacts, journey.live = {}, {}, 0 end)
fold("DraftSaved", function(journey, data) journey.draft = { template = data.template, letters = data.letters } end)
fold("VersionPublished", function(journey, data)
  journey.versions[data.version] = { template = data.template, letters = data.letters }
  journey.live, journey.draft = data.version, nil
end)
fold("ContactEnrolled", function(journey, data) journey.contacts[data.contact] = "enrolled" end)
fold("ContactLeft", function(journey, data) journey.contacts[data.contact] = "left" end)

local function plan(key, contact, version, letter)
  bus:schedule("LetterDue", key, { contact = contact, version = version, letter = letter }, { after = 86400, name = contact .. "/" .. version })
end

local function triggered(journey)
  local found = {}
  for version in ipairs(journey.versions) do
    -- BUG: versions that were replaced still match.
    if not FIXED or version == journey.live then found[#found + 1] = version end
  end
  return found
end

view("/journeys/{id}", { "live", "draft", "contacts" })

create("/journeys/{id}", function(key)
  bus:send("JourneyCreated", key, false, nil, {})
  return HTTP_CREATED
end)

command("/journeys/{id}/draft", function(key, _, data)
  if not text(data.template) or not whole(data.letters, 3) then return HTTP_BAD_REQUEST end
  bus:send("DraftSaved", key, false, nil, { template = data.template, letters = data.letters })
  return HTTP_OK
end)

command("/journeys/{id}/publish", function(key, journey)
  if not journey.draft then return HTTP_CONFLICT end
  bus:send("VersionPublished", key, false, nil, { version = journey.live + 1, template = journey.draft.template, letters = journey.draft.letters })
  return HTTP_OK, { version = journey.live + 1 }
end)

command("/journeys/{id}/contacts/{contact}", function(key, journey, _, args)
  if journey.live == 0 or journey.contacts[args.contact] then return HTTP_CONFLICT end
  bus:send("ContactEnrolled", key, false, nil, { contact = args.contact })
  for _, version in ipairs(triggered(journey)) do
    bus:send("RunStarted", key, false, nil, { contact = args.contact, version = version })
    plan(key, args.contact, version, 1)
  end
  return HTTP_CREATED
end)

command("/journeys/{id}/contacts/{contact}/leave", function(key, journey, _, args)
  if journey.contacts[args.contact] ~= "enrolled" then return HTTP_CONFLICT end
  bus:send("ContactLeft", key, false, nil, { contact = args.contact })
  return HTTP_OK
end)

on("LetterDue", function(key, due)
  local journey = read(key)
  local definition, run = journey.versions[due.version], { contact = due.contact, version = due.version }
  if journey.contacts[due.contact] == "left" then
    bus:send("RunDropped", key, false, nil, run)
    return
  end
  bus:send("LetterSent", key, false, nil, { contact = due.contact, version = due.version, letter = due.letter, template = definition.template })
  if due.letter < definition.letters then return plan(key, due.contact, due.version, due.letter + 1) end
  bus:send("RunFinished", key, false, nil, run)
end)
