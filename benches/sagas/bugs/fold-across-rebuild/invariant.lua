-- A total has each gift at most once.
do
  local counted = {}
  bus:invariant("gifts_count_once", function(event)
    if event.type == "RecountBegun" then counted[event.key] = nil end
    if event.type ~= "GiftsCounted" then return end
    counted[event.key] = counted[event.key] or {}
    for gift in pairs(event.data.gifts) do
      if counted[event.key][gift] then return false, event.key .. " has the gift " .. gift .. " twice" end
      counted[event.key][gift] = true
    end
  end)
end
