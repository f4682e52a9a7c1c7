local function message_of(event) return event.data.message or event.key end

bus:invariant("search_ends_as_chat", {
  by = message_of,
  on = {
    MessageWritten = function(state, event) state.text = event.data.text end,
    MessageDeleted = function(state) state.text = nil end,
    Indexed = function(state, event) state.indexed = event.data.text end,
    Unlisted = function(state) state.indexed = nil end,
  },
  at_rest = function(state) assert(state.text == state.indexed, ("chat has %s, search has %s"):format(state.text, state.indexed)) end,
})

bus:invariant("unlisted_never_returns", {
  by = message_of,
  on = {
    Unlisted = function(state) state.is_gone = true end,
    Indexed = function(state, event) assert(not state.is_gone, "is back in the search of " .. event.key) end,
  },
})

bus:workflow("deleted_is_final", { begins = "MessageWritten", ends = "MessageDeleted", waits_after = "MessageWritten" })

bus:invariant("search_never_goes_back", {
  by = message_of,
  start = { revision = 0 },
  on = {
    Indexed = function(state, event)
      assert(event.data.revision >= state.revision, ("revision %d after %d"):format(event.data.revision, state.revision))
      state.revision = event.data.revision
    end,
  },
})
