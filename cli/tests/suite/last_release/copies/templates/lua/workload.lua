-- For the simulator: the requests that customers send, and what must hold whatever goes wrong.

-- The next line makes each campaign strict: it does not pass if it has left something untested.
-- sim: --strict

-- What customers can do. Each seed draws sequences, races and repeats from this list. With few ids, requests often meet.
bus:actions({
  service = "stock",
  ids = { shelf = { 1, 2, 3 } },
  { "POST /shelves/{shelf}/add", { count = bus:int(1, 5) } },
  { "POST /shelves/{shelf}/take", { count = bus:int(1, 5) }, weight = 3 },
  "GET /shelves/{shelf}",
})

-- What must hold is in invariants.lua.
require("invariants")
