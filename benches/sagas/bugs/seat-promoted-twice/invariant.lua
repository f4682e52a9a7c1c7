-- No more tickets stand than there are seats, and nobody has two.
do
  local keys = {}
  bus:invariant("tickets_are_not_overallocated", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or { holders = {}, count = 0 }
    local seen = keys[key]
    if event.type == "TicketIssued" then
      if seen.holders[data.person] then return false, key .. ": " .. data.person .. " has two tickets" end
      seen.holders[data.person], seen.count = true, seen.count + 1
      if seen.count > 2 then return false, key .. " is overbooked" end
    elseif event.type == "Cancelled" and seen.holders[data.person] then
      seen.holders[data.person], seen.count = nil, seen.count - 1
    end
  end)
end
