local function contact_of(event) return event.key .. "/" .. event.data.contact end

bus:workflow("run", {
  by = contact_of,
  begins = "RunStarted",
  ends = { "RunFinished", "RunDropped" },
  next = {
    RunStarted = { "LetterSent", "RunDropped" },
    LetterSent = { "LetterSent", "RunFinished", "RunDropped" },
  },
})

bus:invariant("each_contact_gets_one_run", {
  by = contact_of,
  start = { runs = 0 },
  on = {
    ContactEnrolled = function(state) state.is_enrolled = true end,
    ContactLeft = function(state) state.has_left = true end,
    RunStarted = function(state)
      state.runs = state.runs + 1
      assert(state.is_enrolled, "was never enrolled")
      assert(state.runs == 1, "gets a second run")
    end,
  },
  at_rest = function(state) assert(state.has_left or state.runs > 0, "is enrolled, and has no run") end,
})

bus:invariant("leaving_stops_the_letters", {
  by = contact_of,
  on = {
    ContactLeft = function(state) state.has_left = true end,
    LetterSent = function(state) assert(not state.has_left, "gets a letter after leaving") end,
    RunDropped = function(state) assert(state.has_left, "is dropped, and has not left") end,
  },
})

bus:invariant("the_latest_draft_is_published", {
  start = { live = 0 },
  on = {
    DraftSaved = function(state, event)
      state.template, state.letters = event.data.template, event.data.letters
    end,
    VersionPublished = function(state, event)
      state.live = state.live + 1
      assert(event.data.version == state.live, "skips or repeats a version")
      assert(event.data.template == state.template and event.data.letters == state.letters, "publishes another draft")
    end,
  },
})

bus:invariant("a_run_keeps_its_version", {
  start = { live = 0, versions = {}, enrolled_under = {}, runs = {} },
  on = {
    VersionPublished = function(state, event)
      state.live = event.data.version
      state.versions[tostring(state.live)] = { template = event.data.template, letters = event.data.letters }
    end,
    ContactEnrolled = function(state, event) state.enrolled_under[event.data.contact] = state.live end,
    RunStarted = function(state, event)
      local contact, version = event.data.contact, event.data.version
      local series = assert(state.versions[tostring(version)], "a run has an unpublished version")
      state.runs[contact] = { version = version, template = series.template, letters = series.letters, sent = 0 }
      assert(version >= (state.enrolled_under[contact] or 0), "a run begins with an outdated version")
    end,
    LetterSent = function(state, event)
      local run = assert(state.runs[event.data.contact], "a letter has no run")
      run.sent = run.sent + 1
      assert(event.data.version == run.version and event.data.template == run.template, "a letter is of another version")
      assert(event.data.letter == run.sent, "a letter is skipped or repeated")
      assert(run.sent <= run.letters, "a run has too many letters")
    end,
    RunFinished = function(state, event)
      local run = assert(state.runs[event.data.contact], "an unknown run finishes")
      assert(run.sent == run.letters, "a run finishes before its last letter")
    end,
  },
})
