-- What must hold, whatever goes wrong. It counts by itself from the log, independently of the service.

local function count_of(request)
  local count = request.body.count
  return request:needs(math.type(count) == "integer" and count >= 1 and count <= 1000000 and count, "the count is wrong", 400)
end

bus:invariant("shelves", {
  -- Each shelf has its own state, which its events change.
  start = { count = 0 },
  on = {
    Added = function(shelf, event) shelf.count = shelf.count + event.data.count end,
    Taken = function(shelf, event)
      shelf.count = shelf.count - event.data.count
      assert(shelf.count >= 0, "holds " .. shelf.count)
    end,
  },
  -- What each request needs, and what it must emit or show if it has that.
  rules = {
    ["POST /shelves/{id}/add"] = function(shelves, request, id)
      request:emits("Added", "shelf-" .. id, { count = count_of(request) })
    end,
    ["POST /shelves/{id}/take"] = function(shelves, request, id)
      local count, shelf = count_of(request), shelves:get("shelf-" .. id)
      request:needs(shelf and shelf.count >= count, "there is not enough", 409)
      request:emits("Taken", "shelf-" .. id, { count = count })
    end,
    ["GET /shelves/{id}"] = function(shelves, request, id)
      local shelf = request:needs(shelves:get("shelf-" .. id), "there is no such shelf", 404)
      request:shows({ count = shelf.count })
    end,
  },
})
