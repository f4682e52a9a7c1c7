bus:invariant("stock", {
  start = { count = 0 },
  on = {
    Added = function(shelf, event) shelf.count = shelf.count + event.data.count end,
    Taken = function(shelf, event) shelf.count = shelf.count - event.data.count end,
    Offered = function() end,
  },
  rules = {
    ["POST /shelves/{shelf}/add"] = function(_, request, id)
      request:needs(request.body.count > 0, "it adds nothing", 400)
      request:emits("Added", "shelf-" .. id, request.body)
    end,
    ["POST /shelves/{shelf}/take"] = function(states, request, id)
      local shelf = request:needs(states:get("shelf-" .. id), "there is no such shelf", 404)
      request:needs(shelf.count >= request.body.count, "there are not so many", 409)
      request:emits("Taken", "shelf-" .. id, request.body)
      request:emits_nothing_else()
    end,
    ["GET /shelves/{shelf}"] = function(states, request, id)
      local shelf = request:needs(states:get("shelf-" .. id), "there is no such shelf", 404)
      request:shows({ count = shelf.count, as_of = request.time })
    end,
    ["POST /offers/{offer}"] = function(states, request, id)
      request:needs(not states:get("offer-" .. id), "it exists")
      request:emits("Offered", { name = request.body.name, lapses = request.time + 60 })
    end,
    Denied = function(states, event)
      local shelf = states:get("shelf-" .. event.data.shelf)
      assert(not shelf or shelf.count == 0, "is denied although its shelf has items")
    end,
    Opened = function(_, event) assert(event.data.at == event.time, "has another time than its handler") end,
  },
})
