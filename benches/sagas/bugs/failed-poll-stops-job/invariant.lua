local BAD_LICENCES = { revoked = true, missing = true }
local WHILE_RUNNING = { "BatchPrinted", "JobPaused", "JobFinished", "JobStopped" }

bus:workflow("job", {
  begins = "JobAccepted",
  ends = { "JobFinished", "JobStopped" },
  waits_after = "JobPaused",
  next = {
    JobAccepted = WHILE_RUNNING,
    BatchPrinted = WHILE_RUNNING,
    JobResumed = WHILE_RUNNING,
    JobPaused = { "JobResumed", "JobStopped" },
  },
})

bus:invariant("copies_add_up", {
  start = { ordered = 0, printed = 0 },
  on = {
    JobAccepted = function(state, event) state.ordered = event.data.copies end,
    BatchPrinted = function(state, event)
      state.printed = state.printed + event.data.copies
      assert(event.data.copies >= 1 and event.data.copies <= 100, "a batch has a wrong size")
      assert(state.printed <= state.ordered, "prints more than was ordered")
    end,
    JobFinished = function(state, event)
      assert(state.printed == state.ordered, "finishes with copies missing")
      assert(event.data.printed == state.printed, "reports a wrong count")
    end,
    JobStopped = function(state, event) assert(event.data.printed == state.printed, "reports a wrong count") end,
  },
})

bus:invariant("the_licence_decides", {
  on = {
    JobAccepted = function(state, event) state.is_licensed = not BAD_LICENCES[event.data.licence] end,
    BatchPrinted = function(state) assert(state.is_licensed, "prints without a valid licence") end,
    JobStopped = function(state, event)
      assert(event.data.reason ~= "licence" or not state.is_licensed, "is stopped for a licence that is valid")
    end,
  },
})

bus:invariant("each_batch_has_its_look_up", {
  start = { unused = 0 },
  on = {
    LicenceAnswered = function(state, event)
      if event.call.effect == "done" then state.unused = state.unused + 1 end
    end,
    BatchPrinted = function(state)
      state.unused = state.unused - 1
      assert(state.unused >= 0, "prints a batch without a successful look-up")
    end,
  },
})

-- At the end, read each job that a request has named.
bus:inspect(function(requests)
  local reads, seen = {}, {}
  for _, request in ipairs(requests) do
    local id = request.path:match("^/jobs/([^/]+)")
    if id and not seen[id] then
      seen[id] = true
      table.insert(reads, { service = "printing", path = "/jobs/" .. id })
    end
  end
  return reads
end)

-- The bodies of those reads, by event key.
local function final_reads(responses)
  local bodies = {}
  for _, response in ipairs(responses) do
    if response.at_the_end and response.status == 200 then
      bodies["job-" .. response.path:match("[^/]+$")] = response.body
    end
  end
  return bodies
end

bus:at_the_end("ended_jobs_show_their_result", function(events, responses)
  local status = { JobFinished = "finished", JobStopped = "stopped" }
  local jobs = final_reads(responses)
  for _, event in ipairs(events) do
    local shown = jobs[event.key]
    -- A job that was running may have ended since the read.
    if status[event.type] and shown and shown.status ~= "running" then
      assert(shown.status == status[event.type], event.key .. " shows another status")
      assert(shown.printed == event.data.printed, event.key .. " shows another count")
    end
  end
end)
