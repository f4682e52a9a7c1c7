local ROLES = { "primary", "secondary", "manager" }

-- A handler that moves to `status`, from one of the statuses in `allowed`.
local function becomes(status, allowed)
  return function(state)
    local before = state.status
    state.status = status
    assert(allowed[before], "goes from " .. before .. " to " .. status)
  end
end

-- This is a fold, since an incident can always be reopened, and so has no ending.
bus:invariant("only_firing_incidents_page", {
  start = { status = "new" },
  on = {
    IncidentRaised = becomes("firing", { new = true }),
    IncidentAcknowledged = becomes("acknowledged", { firing = true }),
    IncidentResolved = becomes("resolved", { firing = true, acknowledged = true }),
    IncidentReopened = becomes("firing", { acknowledged = true, resolved = true }),
    Paged = function(state) assert(state.status == "firing", "pages while it is " .. state.status) end,
  },
})

bus:invariant("each_round_pages_in_order", {
  start = { round = 1, level = 0 },
  on = {
    IncidentReopened = function(state, event)
      state.round, state.level = state.round + 1, 0
      assert(event.data.round == state.round, "skips or repeats a round")
    end,
    Paged = function(state, event)
      state.level = state.level + 1
      assert(event.data.round == state.round, "pages for another round")
      assert(event.data.level == state.level and state.level <= #ROLES, "pages a wrong level")
      assert(event.data.role == ROLES[state.level], "pages a wrong role")
    end,
  },
})

bus:invariant("each_level_has_its_time_to_react", {
  by = function(event) return event.key .. "/" .. event.data.round end,
  on = {
    EscalationDue = function(state) state.is_due = true end,
    Paged = function(state, event)
      assert(event.data.level == 1 or state.is_due, "escalates before the timer of its round")
      state.is_due = false
    end,
  },
})

local function start_paging(state) state.must_page = true end
local function stop_paging(state) state.must_page = false end

bus:invariant("ignored_incidents_reach_the_manager", {
  on = {
    IncidentRaised = start_paging,
    IncidentReopened = start_paging,
    IncidentAcknowledged = stop_paging,
    IncidentResolved = stop_paging,
    Paged = function(state, event)
      if event.data.role == "manager" then stop_paging(state) end
    end,
  },
  at_rest = function(state) assert(not state.must_page, "is firing, and the manager is never paged") end,
})

-- At the end, read each incident that a request has named.
bus:inspect(function(requests)
  local reads, seen = {}, {}
  for _, request in ipairs(requests) do
    local id = request.path:match("^/incidents/([^/]+)")
    if id and not seen[id] then
      seen[id] = true
      table.insert(reads, { service = "incidents", path = "/incidents/" .. id })
    end
  end
  return reads
end)

-- The bodies of those reads, by event key.
local function final_reads(responses)
  local bodies = {}
  for _, response in ipairs(responses) do
    if response.at_the_end and response.status == 200 then
      bodies["incident-" .. response.path:match("[^/]+$")] = response.body
    end
  end
  return bodies
end

bus:at_the_end("incidents_agree_with_the_log", function(events, responses)
  local status_after = {
    IncidentRaised = "firing",
    IncidentReopened = "firing",
    IncidentAcknowledged = "acknowledged",
    IncidentResolved = "resolved",
  }
  local status, notes = {}, {}
  for _, event in ipairs(events) do
    status[event.key] = status_after[event.type] or status[event.key]
    if event.type == "NoteAdded" then notes[event.key] = (notes[event.key] or 0) + 1 end
  end
  for key, shown in pairs(final_reads(responses)) do
    assert(shown.status == status[key], key .. " shows another status")
    assert(shown.notes == (notes[key] or 0), key .. " shows a wrong number of notes")
  end
end)
