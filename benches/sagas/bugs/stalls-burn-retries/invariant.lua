bus:workflow("runs_end_for_good", {
  begins = "RunStarted",
  ends = "RunEnded",
  next = { RunStarted = { "StepClaimed", "StepPassed", "StepFailed", "RunEnded" } },
})

local function check_turn(state, event)
  assert(event.data.step == state.passed + 1, ("%s of step %s after %d passed"):format(event.type, event.data.step, state.passed))
end

local function take_result(state, event)
  check_turn(state, event)
  assert(state.is_claimed, "a second result of one attempt")
  state.is_claimed = false
end

bus:invariant("steps_in_order", {
  start = { passed = 0 },
  on = {
    StepClaimed = function(state, event)
      check_turn(state, event)
      state.is_claimed = true
    end,
    StepFailed = take_result,
    StepPassed = function(state, event)
      take_result(state, event)
      state.passed = event.data.step
    end,
    RunEnded = function(state, event)
      assert((event.data.status == "passed") == (state.passed == 3), ("%s after %d steps"):format(event.data.status, state.passed))
    end,
  },
})

bus:invariant("result_is_the_agents", {
  on = {
    -- Steps are retried, so the agent may pass one more than once.
    AgentAnswered = function(passed, event)
      if event.call.effect == "done" and event.call.body and event.call.body.passed then passed[tostring(event.data.about.step)] = true end
    end,
    StepPassed = function(passed, event) assert(passed[tostring(event.data.step)], "the agent has not passed step " .. event.data.step) end,
  },
})
