local function room(s, d)
  local least = s.size
  for day = d.from, d.to - 1 do
    local left = s.size
    for rental, slot in pairs(s.slots) do
      if rental ~= d.rental and slot.from <= day and day < slot.to then left = left - 1 end
    end
    least = math.min(least, left)
  end
  return least
end

local function wrong(s, t, d) return (t == "SlotRefused" or t == "QueueJoined") and room(s, d) > 0 end

local function step(s, e)
  local d, t = e.data, e.type
  local is_wrong = wrong(s, t, d)
  if t == "UnitAdded" then s.size = s.size + 1 end
  if t == "UnitRetired" then s.size = s.size - 1 end
  if t == "SlotHeld" or t == "SlotChanged" or t == "SlotRestored" then s.slots[d.rental] = { from = d.from, to = d.to } end
  if t == "SlotReleased" then s.slots[d.rental] = nil end
  if t == "QueueJoined" then s.queue[d.rental] = { rental = d.rental, from = d.from, to = d.to } end
  if t == "QueueLeft" or t == "SlotHeld" then s.queue[d.rental] = nil end
  assert(not is_wrong, "a reservation is turned away from free days")
end

bus:invariant("truth_1", {
  start = { size = 0, slots = {}, queue = {} },
  on = {
    UnitAdded = step, UnitRetired = step, SlotHeld = step, SlotChanged = step, SlotRestored = step,
    SlotReleased = step, SlotRefused = step, QueueJoined = step, QueueLeft = step,
  },
})
