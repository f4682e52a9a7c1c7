bus:invariant("index_ends_as_folder", {
  start = { saved = {}, indexed = {} },
  on = {
    FileSaved = function(state, event) state.saved[event.data.path] = event.data.content end,
    FilesIndexed = function(state, event)
      for path, file in pairs(event.data.files) do state.indexed[path] = file.content end
    end,
  },
  at_rest = function(state)
    for path, content in pairs(state.saved) do
      assert(state.indexed[path] == content, ("%s is indexed as '%s', not '%s'"):format(path, state.indexed[path], content))
    end
  end,
})

bus:workflow("syncs_end_one_at_a_time", { begins = "SyncBegan", ends = "SyncEnded", next = { SyncBegan = "SyncEnded" }, repeats = true })
