bus:invariant("truth_8", {
  by = function(e) return e.data.unit end,
  on = {
    UnitAssigned = function(s, e) s.rental = e.data.rental end,
    UnitFreed = function(s, e) assert(s.rental == e.data.rental, "is freed while it is out with another rental") end,
  },
})
