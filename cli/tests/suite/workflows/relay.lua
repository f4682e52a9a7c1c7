-- The other party of each workflow. The workload stops it, so its replies come late.
local FIXED = false
bus:register("relay")

local REPLIES = {
  SignedUp = "Opened", Started = "Alive", Placed = "Approved",
  Checked = "Paid", Edited = "Indexable", Counted = "Countable", Booked = "Mailed", Bid = "Funded",
  Subscribed = "Activated", Typed = "Parsed", Parsed = "Changed", Pasted = "Changed",
}
for asked, reply in pairs(REPLIES) do
  bus:add_event_listener(asked, function(_, key, _, data) bus:send(reply, key, true, nil, data) end)
end

bus:add_rebuild_handler("Charged", function(_, key) redis:set(key, true) end)
bus:add_event_listener("ChargeAsked", function(_, key)
  if not (FIXED and redis:get(key)) then bus:send("Charged", key, false, nil, {}) end
  bus:send("Acknowledged", key, false, nil, {})
end)
