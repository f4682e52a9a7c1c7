local function field_of(event) return event.key .. " field " .. event.data.field end
local function tidied(text) return (text:gsub("%s+", " ")) end

bus:invariant("edits_are_merged", {
  by = field_of,
  start = { merged = {} },
  on = {
    -- A later edit may replace an earlier one.
    EditWritten = function(state, event) state.last = tostring(event.data.number) end,
    EditMerged = function(state, event)
      local number = tostring(event.data.number)
      assert(not state.merged[number], "edit " .. number .. " is merged twice")
      state.merged[number] = true
    end,
  },
  at_rest = function(state) assert(state.merged[state.last], ("edit %s is never merged"):format(state.last)) end,
})

bus:invariant("older_never_replaces_newer", {
  by = field_of,
  start = { number = 0 },
  on = {
    EditMerged = function(state, event)
      assert(event.data.number > state.number, ("edit %d is merged after %d"):format(event.data.number, state.number))
      state.number = event.data.number
    end,
  },
})

bus:invariant("last_edits_are_published", {
  start = { wanted = {}, published = {} },
  on = {
    EditWritten = function(state, event) state.wanted[event.data.field] = tidied(event.data.value) end,
    EntryPublished = function(state, event) state.published = event.data.fields end,
  },
  at_rest = function(state)
    for name, value in pairs(state.wanted) do
      assert(state.published[name] == value, ("%s is published as '%s', not '%s'"):format(name, state.published[name], value))
    end
  end,
})

bus:invariant("publications_never_go_back", {
  start = { number_of = {}, fields = {} },
  on = {
    EditWritten = function(state, event) state.number_of[tidied(event.data.value)] = event.data.number end,
    EntryPublished = function(state, event)
      local former = state.fields
      state.fields = event.data.fields
      for name, old in pairs(former) do
        local new = state.fields[name]
        assert((state.number_of[new] or 0) >= state.number_of[old], ("%s goes back from '%s' to '%s'"):format(name, old, new))
      end
    end,
  },
})
