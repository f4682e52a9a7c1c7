-- Customers write notes, each once. In the end every note that was confirmed can be read.

bus:workload(function(customers, operations, seconds)
  local requests = {}
  for n = 1, operations do
    requests[n] = {
      customer = math.random(0, customers - 1),
      at = math.random() * seconds,
      service = "notes",
      method = "PUT",
      path = "/notes/" .. n,
      body = n * 10,
    }
  end
  return requests
end)

bus:inspect(function(asked)
  local requests = {}
  for n, request in ipairs(asked) do
    requests[n] = { service = "notes", path = request.path }
  end
  return requests
end)

local written = {}
bus:invariant("written_is_there", function(seen)
  if seen.type ~= "answer" then return end
  if not seen.at_the_end then
    if seen.status == 201 then written[seen.path] = seen.sent end
  elseif written[seen.path] and seen.body ~= written[seen.path] then
    return false, seen.path .. " was confirmed, and is " .. tostring(seen.body) .. " in the end"
  end
end)
