bus:workflow("jobs_close_for_good", {
  begins = "JobQueued",
  ends = "JobClosed",
  next = { JobClaimed = { "JobClaimed", "JobClosed" } },
})

bus:invariant("encoded_once", {
  by = function(event) return event.data.about and event.data.about.job or event.key end,
  on = {
    EncoderAnswered = function(state, event)
      if event.call.effect ~= "done" then return end
      state.encoding = state.encoding or event.data.body
      assert(state.encoding == event.data.body, "encoded twice")
    end,
    JobClosed = function(state, event) assert(event.data.status ~= "encoded" or state.encoding, "closed as encoded without an encoding") end,
  },
})

bus:invariant("one_worker_at_a_time", {
  on = {
    WorkBegan = function(state, event)
      assert(not state.claim, ("claim %s begins while %s works"):format(event.data.claim, state.claim))
      state.claim = event.data.claim
    end,
    WorkEnded = function(state, event)
      if state.claim == event.data.claim then state.claim = nil end
    end,
  },
})
