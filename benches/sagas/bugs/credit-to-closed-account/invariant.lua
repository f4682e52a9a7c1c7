local SIGN = { SaleBooked = 1, DisputeWon = 1, SaleRefunded = -1, DisputeOpened = -1, PaidOut = -1 }

local function sale_of(event) return event.key .. "/" .. event.data.sale end

bus:workflow("sale", {
  by = sale_of,
  begins = "SaleBooked",
  ends = { "SaleRefunded", "DisputeWon", "DisputeLost" },
  waits_after = { "SaleBooked", "DisputeOpened" },
  next = {
    SaleBooked = { "SaleRefunded", "DisputeOpened" },
    DisputeOpened = { "DisputeWon", "DisputeLost" },
  },
})

local function assert_amount(state, event)
  assert(event.data.amount == state.amount, event.type .. " differs from the sale's amount")
end

bus:invariant("reversals_have_the_sales_amount", {
  by = sale_of,
  on = {
    SaleBooked = function(state, event) state.amount = event.data.amount end,
    SaleRefunded = assert_amount,
    DisputeOpened = assert_amount,
    DisputeWon = assert_amount,
  },
})

local function book(state, event) state.balance = state.balance + SIGN[event.type] * event.data.amount end

bus:invariant("the_whole_balance_is_paid_out", {
  start = { balance = 0 },
  on = {
    SaleBooked = book,
    SaleRefunded = book,
    DisputeOpened = book,
    DisputeWon = book,
    SellerMoved = function(state, event) assert(event.data.carried == state.balance, "carries a wrong balance over") end,
    PaidOut = function(state, event)
      book(state, event)
      assert(event.data.amount > 0, "a payout is not positive")
      assert(state.balance == 0, "a payout differs from the balance")
    end,
  },
  at_rest = function(state) assert(state.balance <= 0, "has earnings that are never paid out") end,
})

local function assert_account(state, event)
  assert(event.data.account == state.account, event.type .. " is not on the current account")
end

bus:invariant("money_moves_on_the_current_account", {
  start = { account = 1 },
  on = {
    SellerMoved = function(state, event)
      state.account = state.account + 1
      assert_account(state, event)
    end,
    SaleBooked = assert_account,
    SaleRefunded = assert_account,
    DisputeOpened = assert_account,
    DisputeWon = assert_account,
    PaidOut = assert_account,
  },
})

-- At the end, read each seller that a request has named.
bus:inspect(function(requests)
  local reads, seen = {}, {}
  for _, request in ipairs(requests) do
    local id = request.path:match("^/sellers/([^/]+)")
    if id and not seen[id] then
      seen[id] = true
      table.insert(reads, { service = "sellers", path = "/sellers/" .. id })
    end
  end
  return reads
end)

-- The bodies of those reads, by event key.
local function final_reads(responses)
  local bodies = {}
  for _, response in ipairs(responses) do
    if response.at_the_end and response.status == 200 then
      bodies["seller-" .. response.path:match("[^/]+$")] = response.body
    end
  end
  return bodies
end

bus:at_the_end("balances_agree_with_the_log", function(events, responses)
  local balances = {}
  for _, event in ipairs(events) do
    if SIGN[event.type] then
      balances[event.key] = (balances[event.key] or 0) + SIGN[event.type] * event.data.amount
    end
  end
  for key, shown in pairs(final_reads(responses)) do
    assert(shown.balance == (balances[key] or 0), key .. " shows a wrong balance")
  end
end)
