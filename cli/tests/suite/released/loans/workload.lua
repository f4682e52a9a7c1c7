-- sim: --strict
bus:outside("bank", function() return HTTP_CREATED, { reference = math.random(1000) } end)

bus:actions({
  service = "loans",
  ids = { user = 2 },
  { "POST /loans/{loan}", { user = "{user}", months = bus:int(1, 9), pence = function() return 100 * math.random(50) end },
    makes = "loan" },
  { "POST /loans/{loan}/sign", { by = bus:any("pen", "app") }, after_event = { type = "Offered", key = "{loan}" } },
})

require("invariants")
