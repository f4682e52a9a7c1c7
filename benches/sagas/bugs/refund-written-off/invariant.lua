local function count(set)
  local size = 0
  for _ in pairs(set) do size = size + 1 end
  return size
end

local function refund_of(event)
  local refund = event.data.refund or (event.data.about or event.data.call.about).refund
  return event.key:gsub("^review%-", "") .. " refund " .. tostring(refund)
end

bus:invariant("never_refund_more_than_paid", {
  on = {
    PaymentRecorded = function(state, event) state.paid = event.data.amount end,
    RefundAnswered = function(state, event)
      local total = event.call.effect == "done" and event.call.body and event.call.body.refunded or 0
      assert(total <= state.paid, ("the gateway has refunded %d of %d"):format(total, state.paid))
    end,
  },
})

local function open(state) state.is_open = true end
local function close(state) state.is_open = false end

bus:invariant("refunds_end", {
  by = refund_of,
  on = { RefundRequested = open, RefundSettled = close, RefundFailed = close, RefundEscalated = close },
  at_rest = function(state) assert(not state.is_open, "never ends") end,
})

local function end_once(state, event)
  assert(not state.ending, ("%s after %s"):format(event.type, state.ending))
  state.ending = event.type
end

bus:invariant("refunds_end_once", { by = refund_of, on = { RefundSettled = end_once, RefundFailed = end_once } })

bus:invariant("books_agree_with_gateway", {
  by = refund_of,
  start = { keys = {} },
  on = {
    ["CallRequested.refunds.gateway"] = function(state, event) state.keys[event.data.call.request.idempotency_key or event.id] = true end,
    RefundAnswered = function(state, event)
      if state.effect ~= "done" then state.effect = event.call.effect end
    end,
    RefundSettled = function(state) state.is_settled = true end,
    RefundFailed = function(state) state.has_failed = true end,
  },
  at_rest = function(state)
    local calls = count(state.keys)
    assert(not state.is_settled or state.effect == "done" and calls == 1, ("settled, with %d calls, %s"):format(calls, state.effect))
    assert(not state.has_failed or state.effect == "refused", ("failed, but at the gateway it is %s"):format(state.effect))
  end,
})
