local function count(set)
  local size = 0
  for _ in pairs(set) do size = size + 1 end
  return size
end

bus:invariant("coupon_within_its_uses", {
  start = { uses = 0, left = 0 },
  on = {
    CouponIssued = function(state, event) state.uses, state.left = event.data.uses, event.data.uses end,
    UseTaken = function(state, event)
      state.left = state.left - 1
      assert(state.left >= 0, event.data.order .. " takes a use too many")
    end,
    UseReturned = function(state, event)
      state.left = state.left + 1
      assert(state.left <= state.uses, event.data.order .. " returns a use too many")
    end,
  },
})

bus:invariant("orders_close", {
  on = {
    OrderPlaced = function(state) state.is_open = true end,
    OrderClosed = function(state) state.is_open = false end,
  },
  at_rest = function(state) assert(not state.is_open, "never closes") end,
})

bus:invariant("only_paid_orders_hold_a_use", {
  by = function(event) return event.data.order or event.key end,
  start = { uses = 0 },
  on = {
    UseTaken = function(state) state.uses = state.uses + 1 end,
    UseReturned = function(state) state.uses = state.uses - 1 end,
    OrderClosed = function(state, event) state.status = event.data.status end,
  },
  at_rest = function(state)
    if state.status == "referred" then return end
    assert(state.uses == (state.status == "paid" and 1 or 0), ("is %s and holds %d uses"):format(state.status, state.uses))
  end,
})

bus:invariant("charged_if_paid", {
  start = { keys = {} },
  on = {
    ["CallRequested.checkout.payments"] = function(state, event)
      state.keys[event.data.call.request.idempotency_key or event.id] = true
      state.charge = "unknown"
    end,
    ChargeAnswered = function(state, event) state.charge = event.call.effect end,
    OrderClosed = function(state, event)
      local status, charges = event.data.status, count(state.keys)
      if status == "paid" then
        assert(state.charge == "done" and charges == 1, ("paid, with %d charges, the last %s"):format(charges, state.charge))
      elseif status == "declined" or status == "rejected" then
        assert(not state.charge or state.charge == "refused", ("%s, but its charge is %s"):format(status, state.charge))
      end
    end,
  },
})
