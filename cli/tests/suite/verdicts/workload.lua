-- Customers who spend faster than they save.
bus:workload(function(customers, operations)
  local list = {}
  for place = 1, operations do
    local purse, deed = ({ "ann", "ben" })[math.random(2)], ({ "fill", "pay", "lend" })[math.random(3)]
    list[place] = {
      customer = math.random(0, customers - 1), at = math.random(3) / 2,
      service = "purses", path = "/purses/" .. purse .. "/" .. deed, body = { pence = 5 },
    }
  end
  return list
end)

local held = {}
bus:invariant("no_debts", function(event)
  if event.type ~= "Moved" then return true end
  held[event.key] = (held[event.key] or 0) + event.data.pence
  return held[event.key] >= 0, event.key .. " holds " .. held[event.key]
end)

bus:words(function(event)
  return event.key:sub(7) .. (event.data.pence > 0 and " saved " or " spent ") .. math.abs(event.data.pence)
end)

bus:state_words(function(key, events)
  local pence = 0
  for _, event in ipairs(events) do pence = pence + event.data.pence end
  return key:sub(7) .. " had " .. pence
end)
