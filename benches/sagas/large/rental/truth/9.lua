bus:invariant("truth_9", {
  on = {
    RentalRequested = function(s, e) s.to, s.rate = e.data.to, e.data.rate end,
    ChangeApplied = function(s, e) s.to = e.data.to end,
    Returned = function(s, e) assert(e.data.late_fee == math.max(0, e.data.day - s.to) * 2 * s.rate, "the late fee is wrong") end,
  },
})
