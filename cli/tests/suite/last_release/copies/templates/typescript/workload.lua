-- In this directory, `dacapo sim` takes its flags from the next line.
-- sim: --with-bus --program "stock:2=node dist/api.js"

-- For the simulator: the requests that customers send, and what must hold whatever goes wrong.

-- The next line makes each campaign strict: it does not pass if it has left something untested.
-- sim: --strict

-- What customers can do. Each seed draws sequences, races and repeats from this list.
-- There are many shelves. With a few, the orders that pile up in an outage would conflict again and again.
bus:actions({
  service = "stock",
  { "POST /deliveries", { shelf = "{shelf}", count = bus:int(2, 5) }, makes = "shelf" },
  { "POST /orders", { shelf = "{shelf}", count = bus:int(2, 4) }, weight = 2 },
  "GET /shelves/{shelf}",
})

-- What must hold is in invariants.lua.
require("invariants")
