local function count(set)
  local size = 0
  for _ in pairs(set) do size = size + 1 end
  return size
end

bus:workflow("orders_end_once", { begins = "OrderPlaced", ends = { "OrderConfirmed", "OrderCancelled", "OrderReferred" } })

bus:invariant("charged_if_confirmed", {
  start = { keys = {} },
  on = {
    ["CallRequested.orders.payments"] = function(state, event)
      state.keys[event.data.call.request.idempotency_key or event.id] = true
      state.charge = "unknown"
    end,
    ChargeAnswered = function(state, event) state.charge = event.call.effect end,
    OrderConfirmed = function(state)
      local charges = count(state.keys)
      assert(state.charge == "done" and charges == 1, ("confirmed, with %d charges, the last %s"):format(charges, state.charge))
    end,
    OrderCancelled = function(state)
      assert(not state.charge or state.charge == "refused", ("cancelled, but its charge is %s"):format(state.charge))
    end,
  },
})

bus:invariant("stock_held_if_confirmed", {
  on = {
    ReserveAnswered = function(state, event) state.reservation = event.call.effect end,
    ReleaseAnswered = function(state, event) state.is_released = state.is_released or event.call.effect == "done" end,
    OrderConfirmed = function(state) state.is_confirmed = true end,
    OrderCancelled = function(state) state.is_cancelled = true end,
  },
  at_rest = function(state)
    if state.is_confirmed then assert(state.reservation == "done" and not state.is_released, "confirmed without stock") end
    if state.is_cancelled and not state.is_released then
      assert(state.reservation == "refused", ("cancelled, but its reservation is %s and not released"):format(state.reservation))
    end
  end,
})
