local WHILE_RUNNING = { "SandboxExtended", "SandboxHandedOver", "StopRequested" }

bus:workflow("sandbox", {
  begins = "SandboxOrdered",
  ends = { "SandboxFailed", "SandboxStopped" },
  next = {
    SandboxOrdered = { "SandboxStarted", "SandboxFailed" },
    SandboxStarted = WHILE_RUNNING,
    SandboxExtended = WHILE_RUNNING,
    SandboxHandedOver = WHILE_RUNNING,
    StopRequested = { "SandboxStopped" },
  },
})

bus:invariant("at_most_three_terms", {
  start = { term = 1 },
  on = {
    SandboxExtended = function(state, event)
      state.term = state.term + 1
      assert(event.data.term == state.term, "skips or repeats a term")
      assert(state.term <= 3, "has more than three terms")
    end,
  },
})

bus:invariant("no_term_is_cut_short", {
  start = { term = 1, over = 0 },
  on = {
    SandboxExtended = function(state, event) state.term = event.data.term end,
    TermDue = function(state, event) state.over = math.max(state.over, event.data.term) end,
    StopRequested = function(state, event)
      assert(event.data.reason ~= "time" or state.over == state.term, "is stopped before its term is over")
    end,
  },
})

-- The machines that the cluster has really made, by name.
local function machines_of(calls)
  local machines = {}
  for _, call in ipairs(calls) do
    if call.method == "POST" and call.effect == "done" then
      machines[call.sent.name] = { size = call.sent.size, is_running = true }
    elseif call.method == "DELETE" and call.effect ~= "refused" then
      local machine = machines[call.path:match("[^/]+$")]
      if machine then machine.is_running = false end
    end
  end
  return machines
end

bus:at_the_end("no_machine_outlives_its_sandbox", function(events, _, mocks)
  local machines = machines_of(mocks.cluster)
  for _, event in ipairs(events) do
    if event.type == "SandboxFailed" or event.type == "SandboxStopped" then
      local machine = machines[event.key]
      assert(not (machine and machine.is_running), event.key .. " has ended, and its machine still runs")
    end
  end
end)

bus:at_the_end("started_sandboxes_got_their_machine", function(events, _, mocks)
  local machines, ordered = machines_of(mocks.cluster), {}
  for _, event in ipairs(events) do
    if event.type == "SandboxOrdered" then
      ordered[event.key] = event.data.size
    elseif event.type == "SandboxStarted" then
      local machine = assert(machines[event.key], event.key .. " has started without a machine")
      assert(machine.size == ordered[event.key], event.key .. " has a machine of another size")
    end
  end
end)
