bus:invariant("disabled_jobs_do_not_run", {
  on = {
    ScheduleSaved = function(state, event) state.every = event.data.every end,
    JobRan = function(state) assert(state.every, "runs although it is disabled") end,
  },
})

bus:invariant("runs_by_the_current_schedule", {
  on = {
    ScheduleSaved = function(state, event)
      state.every, state.revision = event.data.every, event.data.revision
      state.since, state.runs = event.timestamp, 0
    end,
    JobRan = function(state, event)
      assert(event.data.revision == state.revision, ("runs by schedule %s, not %s"):format(event.data.revision, state.revision))
      if not state.every then return end -- The invariant above tells that.
      local elapsed = event.timestamp - state.since
      state.runs = state.runs + 1
      assert(state.runs <= elapsed / 1000 / state.every + 1, ("%d runs in %d ms"):format(state.runs, elapsed))
    end,
  },
})

-- This needs the time at which the log ends, which a fold does not see.
bus:at_the_end("enabled_jobs_keep_running", function(events)
  local periods, last_runs = {}, {}
  for _, event in ipairs(events) do
    if event.type == "ScheduleSaved" then periods[event.key], last_runs[event.key] = event.data.every, nil end
    if event.type == "JobRan" then last_runs[event.key] = event.timestamp end
  end
  for job, every in pairs(periods) do
    assert(not every or last_runs[job] and events[#events].timestamp - last_runs[job] <= 3000 * every, job .. " has stopped running")
  end
end)
