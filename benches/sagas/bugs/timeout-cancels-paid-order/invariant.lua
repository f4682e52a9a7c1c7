local PRICES = { beans = 1200, filter = 400, grinder = 6500 }

bus:workflow("order", {
  begins = "OrderOpened",
  ends = { "OrderCancelled", "OrderShipped", "OrderRefunded" },
  waits_after = "OrderPaid",
  next = {
    OrderOpened = { "ItemAdded", "OrderCancelled" },
    ItemAdded = { "ItemAdded", "CheckedOut", "OrderCancelled" },
    CheckedOut = { "OrderPaid", "OrderCancelled" },
    OrderPaid = { "OrderShipped", "RefundRequested" },
    RefundRequested = { "OrderRefunded" },
  },
})

local function assert_total(state, event)
  assert(event.data.amount == state.total, event.type .. " differs from the basket's total")
end

bus:invariant("amounts_equal_the_basket", {
  start = { total = 0 },
  on = {
    ItemAdded = function(state, event)
      state.total = state.total + event.data.amount
      assert(event.data.amount == PRICES[event.data.item] * event.data.quantity, "an item has a wrong price")
    end,
    CheckedOut = assert_total,
    OrderPaid = assert_total,
    RefundRequested = assert_total,
    OrderRefunded = assert_total,
  },
})

bus:invariant("only_open_baskets_are_abandoned", {
  on = {
    CheckedOut = function(state) state.is_checked_out = true end,
    OrderCancelled = function(state, event)
      assert(event.data.reason == (state.is_checked_out and "payment" or "abandoned"), "is cancelled for a wrong reason")
    end,
  },
})

-- What the bank has moved on this path. It acts once for each reference.
local function moved(calls, path)
  local amounts = {}
  for _, call in ipairs(calls) do
    if call.path == path and call.effect == "done" then
      amounts[call.sent.reference] = amounts[call.sent.reference] or call.sent.amount
    end
  end
  return amounts
end

bus:at_the_end("debits_agree_with_the_bank", function(events, _, mocks)
  local debited, refunded = moved(mocks.bank, "/debits"), moved(mocks.bank, "/refunds")
  for _, event in ipairs(events) do
    if event.type == "OrderPaid" then
      assert(debited[event.key] == event.data.amount, event.key .. " is paid without a debit of that amount")
    elseif event.type == "OrderCancelled" then
      assert(debited[event.key] == refunded[event.key], event.key .. " is cancelled, and money has moved")
    end
  end
end)

bus:at_the_end("refunds_agree_with_the_bank", function(events, _, mocks)
  local refunded, may_be_refunded = moved(mocks.bank, "/refunds"), {}
  for _, event in ipairs(events) do
    if event.type == "OrderRefunded" then
      assert(refunded[event.key] == event.data.amount, event.key .. " is refunded, and the money is not back")
    elseif event.type == "RefundRequested" or event.type == "OrderCancelled" then
      may_be_refunded[event.key] = true
    end
  end
  for key in pairs(refunded) do
    assert(may_be_refunded[key], key .. " got a refund that nobody asked for")
  end
end)
