bus:invariant("purchases_earn_points", {
  by = function(event) return event.data.purchase end,
  on = {
    PurchaseRecorded = function(state, event) state.amount = event.data.amount end,
    PointsAwarded = function(state, event) state.points = event.data.points end,
  },
  at_rest = function(state) assert(state.points == state.amount, ("%s points for %s"):format(state.points, state.amount)) end,
})

bus:invariant("no_purchase_earns_twice", {
  on = {
    PointsAwarded = function(earned, event)
      local purchase = tostring(event.data.purchase)
      assert(not earned[purchase], purchase .. " earns twice")
      earned[purchase] = true
    end,
  },
})

bus:invariant("purchases_are_acknowledged", {
  on = {
    PurchaseRecorded = function(state) state.is_open = true end,
    PushAcknowledged = function(state) state.is_open = false end,
  },
  at_rest = function(state) assert(not state.is_open, "is never acknowledged") end,
})
