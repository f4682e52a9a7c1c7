-- What must hold, whatever goes wrong. It counts by itself from the log, independently of the service.

-- Each shelf has its own state.
bus:invariant("no_shelf_is_below_zero", {
  start = { count = 0 },
  on = {
    Added = function(shelf, event) shelf.count = shelf.count + event.data.count end,
    Taken = function(shelf, event)
      shelf.count = shelf.count - event.data.count
      assert(shelf.count >= 0, "holds " .. shelf.count)
    end,
  },
})
