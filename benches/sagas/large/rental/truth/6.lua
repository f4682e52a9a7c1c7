local function awaited(s) s.awaited = true end
local function over(s) s.awaited = false end

bus:invariant("truth_6", {
  on = {
    RentalWaitlisted = awaited, RentalConfirmed = awaited, PickupFailed = awaited,
    RentalHeld = over, PickupStarted = over, RentalCancelled = over,
  },
  at_rest = function(s) assert(not s.awaited, "is past its pick-up deadline, and is never cancelled") end,
})
