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

local function one_fits(s)
  for _, entry in pairs(s.queue) do
    if room(s, entry) > 0 then return true end
  end
end

-- The queue is served in the commit that makes room, so nothing else comes between.
local function wrong(s, t, d) return not (t == "SlotHeld" and s.queue[d.rental]) and one_fits(s) end

local function step(s, e)
  local d, t = e.data, e.type
  local is_wrong = wrong(s, t, d)
  if t == "UnitAdded" then s.size = s.size + 1 end
  if t == "UnitRetired" then s.size = s.size - 1 end
  if t == "SlotHeld" or t == "SlotChanged" or t == "SlotRestored" then s.slots[d.rental] = { from = d.from, to = d.to } end
  if t == "SlotReleased" then s.slots[d.rental] = nil end
  if t == "QueueJoined" then s.queue[d.rental] = { rental = d.rental, from = d.from, to = d.to } end
  if t == "QueueLeft" or t == "SlotHeld" then s.queue[d.rental] = nil end
  assert(not is_wrong, "a rental waits although it fits")
end

bus:invariant("truth_3", {
  start = { size = 0, slots = {}, queue = {} },
  on = {
    UnitAdded = step, UnitRetired = step, SlotHeld = step, SlotChanged = step, SlotRestored = step,
    SlotReleased = step, SlotRefused = step, QueueJoined = step, QueueLeft = step,
  },
  at_rest = function(s) assert(not one_fits(s), "a rental waits although it fits") end,
})
