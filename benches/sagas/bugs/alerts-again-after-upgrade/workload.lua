-- A host of a site reports a harmless, a suspicious and a severe signal.
visits("detections", function(visit, id)
  local site, host = "/sites/" .. one_of({ "north", "south" }), "host-" .. id
  visit.post(site .. "/signals", { host = host, score = math.random(1, 49) })
  visit.post(site .. "/signals", { host = host, score = math.random(50, 79) })
  visit.post(site .. "/signals", { host = host, score = math.random(80, 100) })
  visit.refused(site .. "/signals", { host = host }) -- no score
  visit.get(site)
end)
