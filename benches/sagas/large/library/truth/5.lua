local function stops(s) s.travels = false end

bus:invariant("truth_5", {
  by = function(e) return e.data.copy end,
  on = {
    TransitStarted = function(s) s.travels = true end,
    TransitEnded = stops,
    CopyMissing = stops,
    HoldReady = function(s) assert(not s.travels, "is on the hold shelf before it has arrived") end,
  },
})
