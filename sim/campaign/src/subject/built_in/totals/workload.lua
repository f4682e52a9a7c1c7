-- A move is one commit, so the total is always 0.
local account = bus:int(1, 12)

bus:actions({
  service = "ledger",
  { "POST /moves", { from = account, to = account, pence = bus:int(1, 999) }, weight = 2 },
  "GET /total",
})

bus:invariant("total_is_zero", {
  on = { Audited = function(_, event) assert(event.data.pence == 0, "an audit has seen half a move") end },
  rules = { ["GET /total"] = function(_, request) request:shows({ pence = 0 }) end },
})
