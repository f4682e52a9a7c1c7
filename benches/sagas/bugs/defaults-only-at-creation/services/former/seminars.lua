bus:register("seminars")

local PREFIX = "seminar-"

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

local QUESTIONS = { "name", "company", "diet" }
local WORDING = { name = "Name", company = "Company", diet = "Diet" }

fold("SeminarAnnounced", function(seminar, data) seminar.free, seminar.guests = data.seats, {} end)
fold("SeatsAdded", function(seminar, data) seminar.free = seminar.free + data.seats end)
fold("FormIssued", function(seminar, data) seminar.free, seminar.guests[data.guest] = seminar.free - 1, "invited" end)
fold("GuestRegistered", function(seminar, data) seminar.guests[data.guest] = "registered" end)
for event_type, status in pairs({ GuestWithdrew = "withdrawn", FormLapsed = "lapsed" }) do
  fold(event_type, function(seminar, data) seminar.free, seminar.guests[data.guest] = seminar.free + 1, status end)
end

local function form_of()
  local labels = WORDING
  local form = {}
  for place, field in ipairs(QUESTIONS) do form[place] = { field = field, label = labels[field] or "" } end
  return form
end

view("/seminars/{id}", { "free", "guests" })

create("/seminars/{id}", function(key, data)
  if not whole(data.seats) then return HTTP_BAD_REQUEST end
  bus:send("SeminarAnnounced", key, false, nil, { seats = data.seats })
  return HTTP_CREATED
end)

command("/seminars/{id}/seats", function(key, _, data)
  if not whole(data.seats) then return HTTP_BAD_REQUEST end
  bus:send("SeatsAdded", key, false, nil, { seats = data.seats })
  return HTTP_OK
end)

command("/seminars/{id}/guests/{guest}", function(key, seminar, _, args)
  if seminar.free == 0 or seminar.guests[args.guest] then return HTTP_CONFLICT end
  local questions = form_of()
  bus:send("FormIssued", key, false, nil, { guest = args.guest, questions = questions })
  bus:schedule("FormDue", key, { guest = args.guest }, { after = 2 * 86400, name = "form-" .. args.guest })
  return HTTP_CREATED, { questions = questions }
end)

command("/seminars/{id}/guests/{guest}/answers", function(key, seminar, data, args)
  if not (text(data.name) and text(data.company) and text(data.diet)) then return HTTP_BAD_REQUEST end
  if seminar.guests[args.guest] ~= "invited" then return HTTP_CONFLICT end
  bus:send("GuestRegistered", key, false, nil, { guest = args.guest, name = data.name, company = data.company, diet = data.diet })
  bus:cancel(key, "form-" .. args.guest)
  return HTTP_OK
end)

command("/seminars/{id}/guests/{guest}/withdraw", function(key, seminar, _, args)
  if seminar.guests[args.guest] ~= "registered" then return HTTP_CONFLICT end
  bus:send("GuestWithdrew", key, false, nil, { guest = args.guest })
  return HTTP_OK
end)

on("FormDue", function(key, due)
  if read(key).guests[due.guest] == "invited" then bus:send("FormLapsed", key, false, nil, { guest = due.guest }) end
end)
