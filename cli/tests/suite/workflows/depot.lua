-- Three mistakes that leave no step undone or doubled. The former release is this script with FORMER set.
local FIXED = false
local FORMER = false

bus:register("depot")
bus:outside("warehouse")

local function on(event_type, handle)
  bus:add_event_listener(event_type, function(_, key, _, data) handle(key, data) end)
end

-- The mistake: any response counts as a success.
on("Returned", function(key)
  bus:call("warehouse", key, { path = "/restock", json = { item = key }, deadline = 1, answer = "RestockAnswered" })
end)
on("RestockAnswered", function(key, outcome)
  local has_failed = FIXED and bus:effect(outcome) ~= "done"
  bus:send(has_failed and "Referred" or "Restocked", key, false, nil, {})
end)

-- The mistake: the new release does not know the jobs of the former one.
local FORMAT = FORMER and "text" or "table"
on("Ordered", function(key) bus:schedule("ExportDue", key, { format = FORMAT }, { after = 4 }) end)
on("ExportDue", function(key, job)
  bus:send((FIXED or job.format == FORMAT) and "Exported" or "Dropped", key, false, nil, {})
end)

-- The mistake: the new release overlooks the kilograms of the former one. Only a read shows that.
on("Weighed", function(key)
  bus:send("Measured", key, false, nil, FORMER and { kilograms = 2 } or { grams = 2000 })
  bus:schedule("LabelDue", key, {}, { after = 4 })
end)
on("LabelDue", function(key)
  local parcel = redis:get(key)
  local kilograms = (FORMER or FIXED) and parcel.kilograms or 0
  bus:send("Labelled", key, false, nil, { grams = parcel.grams or 1000 * kilograms })
end)
for _, event_type in ipairs({ "Measured", "Labelled" }) do
  bus:add_rebuild_handler(event_type, function(_, key, _, data) redis:set(key, data) end)
end
bus:add_route("/labels/{key}", GET, function(_, _, args) return HTTP_OK, redis:get(args.key) or {} end)
