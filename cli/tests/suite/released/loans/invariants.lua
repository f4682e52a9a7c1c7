bus:workflow("loan", { begins = "Asked", ends = { "PaidOut", "Failed", "Lapsed" }, within = 3600 })

bus:invariant("failure_is_certain", {
  start = {},
  on = { Failed = function(_, event) assert(event.data.effect == "refused", "may be paid out") end },
})
