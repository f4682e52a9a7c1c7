local function sign(state) state.has_contract = true end
local function finish(state) state.has_contract = false end

bus:invariant("contract_means_custom", {
  on = {
    ContractSigned = sign,
    ContractEnded = finish,
    PlanSet = function(state, event)
      assert(not state.has_contract or event.data.plan == "custom", ("set to %s under a contract"):format(event.data.plan))
    end,
  },
})

bus:invariant("plan_ends_right", {
  start = { sequence = 0 },
  on = {
    ContractSigned = sign,
    ContractEnded = finish,
    NoticeReceived = function(state, event)
      if event.data.sequence > state.sequence then state.sequence, state.subscribed = event.data.sequence, event.data.plan end
    end,
    PlanSet = function(state, event) state.plan = event.data.plan end,
  },
  at_rest = function(state)
    local right = state.has_contract and "custom" or state.subscribed or "free"
    assert(state.plan == right, ("has %s, not %s"):format(state.plan, right))
  end,
})

bus:invariant("older_notice_never_wins", {
  start = { sequence = 0 },
  on = {
    SubscriptionRecorded = function(state, event)
      assert(event.data.sequence > state.sequence, "notice " .. event.data.sequence .. " after " .. state.sequence)
      state.sequence = event.data.sequence
    end,
  },
})

bus:workflow("contracts_take_turns", {
  begins = "ContractSigned",
  ends = "ContractEnded",
  waits_after = "ContractSigned",
  next = { ContractSigned = "ContractEnded" },
  repeats = true,
})
