-- What must hold, whatever goes wrong. It counts by itself from the log, independently of the service.

-- Each order gets one decision. In production, it is stuck after a minute without one.
bus:workflow("order", { begins = "Ordered", ends = { "Confirmed", "Declined" }, within = 60 })

local function count_on(states, shelf) return (states:get(shelf) or { count = 0 }).count end

bus:invariant("shelves", {
  -- Each shelf and each order has its own state, which its events change. `supply-a` counts for the shelf `a`.
  by = function(event) return event.key:match("^supply%-(.*)") or event.key end,
  start = { count = 0, times_emptied = 0 },
  on = {
    Added = function(shelf, event) shelf.count = shelf.count + event.data.count end,
    Taken = function(shelf, event)
      shelf.count = shelf.count - event.data.count
      if shelf.count == 0 then shelf.times_emptied = shelf.times_emptied + 1 end
      assert(shelf.count >= 0, "holds " .. shelf.count)
    end,
    SoldOut = function(shelf)
      shelf.times_emptied = shelf.times_emptied - 1
      assert(shelf.times_emptied >= 0, "is sold out more often than it was emptied")
    end,
    Ordered = function(order, event) order.wanted = event.data end,
  },
  -- A rule reads any of those states, as they were just before its event or its request.
  rules = {
    Declined = function(states, event)
      local wanted = states:get(event.key).wanted
      assert(count_on(states, wanted.shelf) < wanted.count, "is declined although its shelf has enough")
    end,
    ["POST /deliveries"] = function(states, request)
      request:emits("Added", request.body.shelf, { count = request.body.count })
    end,
    ["POST /orders"] = function(states, request)
      local ordered = request:emits("Ordered", { shelf = request.body.shelf, count = request.body.count })
      request:shows({ order = ordered.key })
    end,
    ["GET /shelves/{shelf}"] = function(states, request, shelf) request:shows({ count = count_on(states, shelf) }) end,
  },
})
