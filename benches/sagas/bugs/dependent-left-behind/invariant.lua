local function dashboard_of(event) return event.key .. "/" .. event.data.generation end

bus:invariant("living_namespace_has_dashboard", {
  start = { made = {}, deleted = {} },
  on = {
    NamespaceCreated = function(state, event) state.living, state.in_review = dashboard_of(event), false end,
    DeletionRequested = function(state) state.living = nil end,
    ["CallRequested.hub.dashboards"] = function(state, event)
      local request = event.data.call.request
      if request.path == "/delete" then state.deleted[json.decode(request.body).dashboard] = true end
    end,
    CreationAnswered = function(state, event)
      if event.call.effect == "done" then state.made[event.call.sent.dashboard] = true end
    end,
    DashboardProvisioned = function(state, event) state.in_review = event.data.status ~= "active" end,
  },
  at_rest = function(state)
    if not state.living or state.in_review then return end
    assert(state.made[state.living] and not state.deleted[state.living], "lives without its dashboard " .. state.living)
  end,
})

bus:invariant("no_dashboard_left_behind", {
  start = { made = {}, deleted = {}, removed = {} },
  on = {
    NamespaceCreated = function(state, event) state.current = dashboard_of(event) end,
    CreationAnswered = function(state, event)
      if event.call.effect ~= "refused" then state.made[event.call.sent.dashboard] = true end
    end,
    RemovalAnswered = function(state, event)
      if event.call.effect == "done" then state.deleted[event.call.sent.dashboard] = true end
    end,
    NamespaceRemoved = function(state) state.removed[state.current] = true end,
  },
  at_rest = function(state)
    for id in pairs(state.removed) do assert(not state.made[id] or state.deleted[id], "removed, but dashboard " .. id .. " is left") end
  end,
})

local function want_removal(state) state.is_wanted = true end
local function drop_wish(state) state.is_wanted = false end

bus:invariant("deletions_complete", {
  on = { DeletionRequested = want_removal, NamespaceRemoved = drop_wish, NamespaceCreated = drop_wish },
  at_rest = function(state) assert(not state.is_wanted, "is never removed") end,
})

bus:invariant("removed_only_when_wanted", {
  on = {
    NamespaceCreated = drop_wish,
    DeletionRequested = want_removal,
    NamespaceRemoved = function(state)
      assert(state.is_wanted, "removed without a request")
      drop_wish(state)
    end,
  },
})
