-- Makes nine calls under default idempotency keys, for one `Opened` and for what `members.lua` makes of it.
bus:register("fees")
bus:outside("payments")

local function charge(key, customer, answer)
  bus:call("payments", key, { path = "/charges", json = { customer = customer }, answer = answer or "Charged" })
end

bus:add_event_listener("Opened", function(_, key)
  charge(key, "published")
  charge(key, "published-alike", "Reserved")
end)

bus:add_event_listener("Reserved", function(_, key) charge(key, "response") end)

for _, event_type in ipairs({ "Due", "dues.v2.Billed", "dues.v1.Fined", "dues.v1.Taxed" }) do
  bus:add_event_listener(event_type, function(_, key, _, data) charge(key, data.customer) end)
end
