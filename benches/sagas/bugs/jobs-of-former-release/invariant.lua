local function open(state) state.is_open = true end
local function close(state) state.is_open = false end

bus:invariant("exports_get_ready", {
  on = { ExportOrdered = open, ExportReady = close, ExportWithdrawn = close },
  at_rest = function(state) assert(not state.is_open, "is neither ready nor withdrawn") end,
})

bus:invariant("made_once_and_not_after_withdrawal", {
  on = {
    ExportWithdrawn = function(state) state.outcome = "withdrawn" end,
    ExportReady = function(state)
      assert(not state.outcome, ("made although it is %s"):format(state.outcome))
      state.outcome = "ready"
    end,
  },
})

bus:invariant("format_as_ordered", {
  on = {
    -- The former release knows only csv, so go by the job.
    JobDue = function(state, event) state.format = event.data.format or "csv" end,
    ExportReady = function(state, event)
      assert(event.data.file:match("%.(%w+)$") == state.format, ("%s is not %s"):format(event.data.file, state.format))
    end,
  },
})
