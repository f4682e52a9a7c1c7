-- For the simulator: the program, the requests that customers send, and an invariant that must hold whatever goes wrong.

-- In this directory, `dacapo sim` takes the flags of programs from lines that begin like the next one.
-- sim: --program "notes=/usr/bin/python3 app.py 8080"

-- The next line makes each campaign strict: it does not pass if it has left something untested.
-- sim: --strict

-- Called once for each seed, which also seeds math.random. A customer sends one request at a time, so that only requests
-- of different customers can overlap.
bus:workload(function(customers, operations, seconds)
  local requests = {}
  for n = 1, operations do
    requests[n] = {
      customer = n % customers,
      at = math.random() * seconds,
      service = "notes",
      method = "PUT",
      path = "/notes/" .. n,
      text = "note " .. n,
    }
  end
  return requests
end)

-- When the faults are over, each note is read.
bus:inspect(function(asked)
  local requests = {}
  for n, request in ipairs(asked) do requests[n] = { service = "notes", path = request.path } end
  return requests
end)

-- Called for every response, in order.
local confirmed = {}
bus:invariant("confirmed_note_is_there", function(seen)
  if seen.type ~= "answer" then return end
  if seen.method == "PUT" and seen.status == 201 then
    confirmed[seen.path] = seen.sent
  elseif seen.at_the_end and confirmed[seen.path] and seen.body ~= confirmed[seen.path] then
    return false, seen.path .. " was confirmed, and is " .. (seen.status == 200 and "damaged" or "gone")
  end
end)
