-- Models, their units and calendars, the waiting list, and the workshop.
bus:register("fleet")
local app = require "lib.app"
local when, conflict = app.when, app.conflict
local Model, Repair = app.stream("model"), app.stream("repair")

local function unit_is(status) return function(m, e) m.units[e.unit] = status end end

local function place_in_queue(m, rental)
  for place, entry in ipairs(m.queue) do
    if entry.rental == rental then return place end
  end
end

local function dequeue(m, e)
  local place = place_in_queue(m, e.rental)
  if place then table.remove(m.queue, place) end
end

local function occupy(m, e) m.slots[e.rental] = { from = e.from, to = e.to } end

Model.project({ units = {}, slots = {}, queue = json.list() }, {
  ModelCreated = function(m, e) m.rate, m.security = e.rate, e.security end,
  RateChanged = function(m, e) m.rate = e.rate end,
  UnitAdded = unit_is("ready"),
  UnitAssigned = unit_is("out"),
  UnitFreed = unit_is("ready"),
  UnitDamaged = unit_is("workshop"),
  UnitRepaired = unit_is("ready"),
  UnitRetired = unit_is("retired"),
  SlotHeld = function(m, e)
    dequeue(m, e)
    occupy(m, e)
  end,
  SlotChanged = occupy,
  SlotRestored = occupy,
  SlotReleased = function(m, e) m.slots[e.rental] = nil end,
  QueueJoined = function(m, e) table.insert(m.queue, { rental = e.rental, from = e.from, to = e.to }) end,
  QueueLeft = dequeue,
})

Repair.project({}, { RepairOpened = app.begins("open"), RepairClosed = app.becomes("closed") })

local function capacity(m)
  local count = 0
  for _, status in pairs(m.units) do
    if status ~= "retired" then count = count + 1 end
  end
  return count
end

-- How many more rentals fit on the busiest of these days.
local function free(m, from, to, except)
  local peak = 0
  for day = from, to - 1 do
    local taken = 0
    for rental, slot in pairs(m.slots) do
      if rental ~= except and slot.from <= day and day < slot.to then taken = taken + 1 end
    end
    peak = math.max(peak, taken)
  end
  return capacity(m) - peak
end

local function serve_queue(m)
  for _, entry in ipairs(m.queue) do
    if free(m, entry.from, entry.to) > 0 then
      occupy(m, entry)
      Model.append(m.id, "SlotHeld", entry)
    end
  end
end

local function release(m, rental)
  m.slots[rental] = nil
  Model.append(m.id, "SlotReleased", { rental = rental })
  serve_queue(m)
end

local function add_unit(model)
  local unit = app.id("u")
  Model.append(model, "UnitAdded", { unit = unit })
  return unit
end

app.route(POST, "/models/{model}", { rate = app.money, security = app.money, units = app.int(1, 20) }, function(body, args)
  if not app.name(args.model) then return 400, { error = "model" } end
  if Model.load(args.model) then return conflict("exists") end
  Model.append(args.model, "ModelCreated", { rate = body.rate, security = body.security })
  local units = {}
  for n = 1, body.units do units[n] = add_unit(args.model) end
  return 201, { units = units }
end)

Model.route(PUT, "/models/{model}/rate", { rate = app.money }, function(m, body)
  Model.append(m.id, "RateChanged", { rate = body.rate })
  return 200
end)

Model.route(POST, "/models/{model}/units", {}, function(m)
  local unit = add_unit(m.id)
  m.units[unit] = "ready"
  serve_queue(m)
  return 201, { id = unit }
end)

Model.route(POST, "/models/{model}/units/{unit}/retire", {}, function(m, _, args)
  if not m.units[args.unit] then return 404, { error = "unit" } end
  if m.units[args.unit] ~= "ready" then return conflict("status") end
  for _, slot in pairs(m.slots) do
    if free(m, slot.from, slot.to) < 1 then return conflict("booked") end
  end
  Model.append(m.id, "UnitRetired", { unit = args.unit })
  return 200
end)

Model.route(GET, "/models/{model}", {}, function(m)
  return 200, { rate = m.rate, security = m.security, units = m.units, slots = m.slots, waiting = #m.queue }
end)

Repair.route(POST, "/repairs/{repair}/close", {}, function(repair)
  if repair.status ~= "open" then return conflict("status") end
  Repair.append(repair.id, "RepairClosed", { model = repair.model, unit = repair.unit })
  Model.append(repair.model, "UnitRepaired", { unit = repair.unit, repair = repair.id })
  return 200
end)

when("RentalRequested", function(e)
  local m, slot = Model.load(e.model), { rental = e.rental, from = e.from, to = e.to }
  if free(m, e.from, e.to) > 0 then return Model.append(m.id, "SlotHeld", slot) end
  Model.append(m.id, e.waitlist and "QueueJoined" or "SlotRefused", slot)
end)

when("RentalCancelled", function(e)
  local m = Model.load(e.model)
  if m.slots[e.rental] then release(m, e.rental) end
  if place_in_queue(m, e.rental) then Model.append(m.id, "QueueLeft", { rental = e.rental }) end
end)

when("ChangeRequested", function(e)
  local m, slot = Model.load(e.model), { rental = e.rental, change = e.change, from = e.from, to = e.to }
  if free(m, e.from, e.to, e.rental) < 1 then return Model.append(m.id, "SlotChangeRefused", slot) end
  Model.append(m.id, "SlotChanged", slot)
  occupy(m, slot)
  serve_queue(m)
end)

when("ChangeFailed", function(e)
  if e.reason ~= "payment" then return end
  local m = Model.load(e.model)
  Model.append(m.id, "SlotRestored", { rental = e.rental, change = e.change, from = e.from, to = e.to })
  occupy(m, e)
  serve_queue(m)
end)

when("PickupStarted", function(e)
  for unit, status in pairs(Model.load(e.model).units) do
    if status == "ready" then return Model.append(e.model, "UnitAssigned", { rental = e.rental, unit = unit }) end
  end
  Model.append(e.model, "NoUnitReady", { rental = e.rental })
end)

when("PickupFailed", function(e)
  if e.unit then Model.append(e.model, "UnitFreed", { rental = e.rental, unit = e.unit }) end
end)

when("Returned", function(e)
  local m = Model.load(e.model)
  Model.append(m.id, e.damaged and "UnitDamaged" or "UnitFreed", { rental = e.rental, unit = e.unit })
  if e.damaged then Repair.append(app.id("w"), "RepairOpened", { model = m.id, unit = e.unit, rental = e.rental }) end
  release(m, e.rental)
end)
