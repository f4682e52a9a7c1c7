local function sum(amounts)
  local total = 0
  for _, amount in pairs(amounts or {}) do total = total + amount end
  return total
end

bus:invariant("total_is_sum_of_takings", {
  on = {
    RecordWritten = function(state, event) state.taken = (state.taken or 0) + (event.data.amount or sum(event.data.amounts)) end,
    PageRead = function(state, event) state.total = event.data.total end,
  },
  at_rest = function(state) assert(state.total == state.taken, ("the total is %s, the takings are %s"):format(state.total, state.taken)) end,
})

bus:invariant("batches_commit_once", {
  start = { commits = {} },
  on = {
    RecordWritten = function(state, event)
      local record = event.data
      table.insert(state.commits, record.kind == "prepare" and 0 or 1)
      if record.kind == "commit" then state.commits[record.prepare] = state.commits[record.prepare] + 1 end
    end,
  },
  at_rest = function(state)
    for number, commits in ipairs(state.commits) do assert(commits == 1, ("batch %d has %d commits"):format(number, commits)) end
  end,
})

bus:invariant("reader_takes_each_once", {
  start = { records = {} },
  on = {
    RecordWritten = function(state, event) table.insert(state.records, event.data) end,
    PageRead = function(state, event)
      local page, right = event.data, 0
      for number = 1, math.min(page.cursor - 1, #state.records) do
        local record = state.records[number]
        right = right + (record.kind == "commit" and sum(state.records[record.prepare].amounts) or record.amount or 0)
      end
      assert(page.total == right, ("the total before record %d is %d, not %d"):format(page.cursor, page.total, right))
    end,
  },
})
