local FIXED = false

-- People register for workshops of two seats each. Who gets none joins the waiting list.
bus:register("workshops")

local SEATS = 2

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { seated = {}, waiting = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

local function place(list, person)
  for index, other in ipairs(list) do
    if other == person then return index end
  end
end

local function remove(list, person)
  local index = place(list, person)
  if index then table.remove(list, index) end
end

fold("Waitlisted", function(workshop, data) table.insert(workshop.waiting, data.person) end)
fold("TicketIssued", function(workshop, data)
  remove(workshop.waiting, data.person)
  table.insert(workshop.seated, data.person)
end)
fold("Cancelled", function(workshop, data)
  remove(workshop.waiting, data.person)
  remove(workshop.seated, data.person)
end)

local function registered(workshop, person) return place(workshop.seated, person) or place(workshop.waiting, person) end
local function next_up(workshop) return #workshop.seated < SEATS and workshop.waiting[1] end

bus:add_route("/workshops/{id}", GET, function(_, _, args) return HTTP_OK, state("workshop-" .. args.id) end)

bus:add_route("/workshops/{id}/register", POST, function(_, _, args, data)
  local key = "workshop-" .. args.id
  local workshop = state(key)
  local person = text(data, "person")
  if not person then return HTTP_BAD_REQUEST end
  if registered(workshop, person) then return HTTP_CONFLICT end
  local seated = #workshop.seated < SEATS and #workshop.waiting == 0
  send(seated and "TicketIssued" or "Waitlisted", key, { person = person })
  return HTTP_CREATED, { seated = seated }
end)

bus:add_route("/workshops/{id}/cancel", POST, function(_, _, args, data)
  local key = "workshop-" .. args.id
  local workshop = state(key)
  local person = text(data, "person")
  if not person then return HTTP_BAD_REQUEST end
  if not registered(workshop, person) then return HTTP_CONFLICT end
  send("Cancelled", key, { person = person })
  send("PromotionWanted", key, {})
  return HTTP_OK
end)

bus:add_event_listener("PromotionWanted", function(_, key, _, data)
  local workshop = state(key)
  local person = next_up(workshop)
  if person then send("CandidateChosen", key, { person = person }) end
end)

bus:add_event_listener("CandidateChosen", function(_, key, _, data)
  if FIXED then
    if next_up(state(key)) ~= data.person then return end
  else
    -- BUG: nothing has held the seat or the list since the choice, so another promotion may have used them.
    if not registered(state(key), data.person) then return end
  end
  send("TicketIssued", key, data)
  send("PromotionWanted", key, {})
end)
