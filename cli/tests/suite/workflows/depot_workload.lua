bus:publisher("front")
bus:outside("warehouse", function() return HTTP_OK, {} end)
bus:faults({
  { at = 0.5, lasting = 3, harm = { kind = "outside_fails", share_permille = 1000, applied = false } },
  { at = 2.5, lasting = 1, harm = { kind = "rolling_update", hosts = { "depot-0", "depot-1" }, killed = false } },
})

bus:workload(function()
  return {
    { customer = 0, at = 1, event = { type = "Returned", key = "item-1", data = {} } },
    { customer = 0, at = 1.1, event = { type = "Ordered", key = "export-1", data = {} } },
    { customer = 0, at = 1.2, event = { type = "Weighed", key = "parcel-1", data = {} } },
    { customer = 0, at = 6, service = "depot", method = "GET", path = "/labels/parcel-1" },
  }
end)
