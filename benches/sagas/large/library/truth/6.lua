bus:inspect(function(asked)
  local reads = {}
  for _, request in ipairs(asked) do
    if (request.path or ""):find("^/titles/[%w_-]+/holds$") then
      table.insert(reads, { service = "catalog", path = request.path .. "/${before.id}", after = { request } })
    end
  end
  return reads
end)

bus:at_the_end("truth_6", function(events, responses)
  local expired = {}
  for _, e in ipairs(events) do
    if e.type == "HoldExpired" then expired[e.data.hold] = true end
  end
  for _, r in ipairs(responses) do
    local hold = r.status == 200 and r.path:match("/holds/([^/]+)$")
    assert(not (hold and expired[hold] and r.body.status == "fulfilled"), r.path .. " has expired, and shows as fulfilled")
  end
end)
