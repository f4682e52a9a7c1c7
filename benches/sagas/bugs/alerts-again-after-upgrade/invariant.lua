local function note_signal(state, event) table.insert(state.signals, { score = event.data.score }) end

bus:invariant("suspicious_signals_alert", {
  start = { signals = {} },
  on = {
    SignalReported = note_signal,
    AlertRaised = function(state, event) state.signals[event.data.signal].alerted = true end,
  },
  at_rest = function(state)
    for number, signal in ipairs(state.signals) do assert(signal.score < 50 or signal.alerted, "signal " .. number .. " has no alert") end
  end,
})

bus:invariant("one_alert_per_suspicious_signal", {
  start = { signals = {} },
  on = {
    SignalReported = note_signal,
    AlertRaised = function(state, event)
      local signal = state.signals[event.data.signal]
      assert(signal.score >= 50, "signal " .. event.data.signal .. " is harmless")
      assert(not signal.alerted, "signal " .. event.data.signal .. " alerts twice")
      signal.alerted = true
    end,
  },
})

bus:invariant("severity_fits", {
  start = { signals = {} },
  on = {
    SignalReported = note_signal,
    AlertRaised = function(state, event)
      local number, severity = event.data.signal, event.data.severity
      if not severity then return end -- The former release has none.
      assert((severity == "high") == (state.signals[number].score >= 80), "signal " .. number .. " is " .. severity)
    end,
  },
})
