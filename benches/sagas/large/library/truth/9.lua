-- An hour allows for steps of the clock.
bus:invariant("truth_9", {
  on = {
    LoanOverdue = function(_, e)
      assert(e.timestamp // 1000 >= (e.data.due + 1) * 86400 - 3600, "is overdue before its due day is over")
    end,
  },
})
