bus:inspect(function(asked)
  local reads, seen = {}, {}
  for _, request in ipairs(asked) do
    local path = request.path or ""
    if path:find("^/patrons/[%w_-]+$") and not seen[path] then
      seen[path] = true
      table.insert(reads, { service = "patrons", path = path })
    end
  end
  return reads
end)

bus:at_the_end("truth_1", function(events, responses)
  local ended = {}
  for _, e in ipairs(events) do
    if e.type == "QuotaFreed" then ended[e.data.id] = true end
  end
  for _, r in ipairs(responses) do
    if r.at_the_end and r.status == 200 and r.path:find("^/patrons/[^/]+$") then
      for _, hold in ipairs(r.body.holds) do assert(not ended[hold], r.path .. " lists a hold that has ended") end
    end
  end
end)
