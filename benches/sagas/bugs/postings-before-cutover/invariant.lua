bus:invariant("balance_is_sum_of_entries", {
  by = function(event)
    if event.type == "BalanceChanged" then return event.key end
    local accounts = {}
    for account in pairs(event.data.lines) do table.insert(accounts, account) end
    return accounts
  end,
  start = { off = 0 },
  on = {
    EntryPosted = function(state, event, account) state.off = state.off - event.data.lines[account] end,
    BalanceChanged = function(state, event) state.off = state.off + event.data.change end,
  },
  at_rest = function(state) assert(state.off == 0, "is off by " .. state.off) end,
})

bus:invariant("posted_once", {
  on = {
    EntryPosted = function(state)
      assert(not state.is_posted, "is posted twice")
      state.is_posted = true
    end,
  },
})

bus:invariant("entry_changes_account_once", {
  on = {
    BalanceChanged = function(counted, event)
      local entry = tostring(event.data.entry)
      assert(not counted[entry], entry .. " counts twice")
      counted[entry] = true
    end,
  },
})
