-- Three people register for a common workshop, so one at least waits. The first cancels, and later the others.
visits("workshops", function(visit, id)
  local workshop = "/workshops/" .. one_of({ "pottery", "weaving" })
  local ann, bob, cy = { person = id .. "-ann" }, { person = id .. "-bob" }, { person = id .. "-cy" }
  visit.post(workshop .. "/register", ann)
  visit.refused(workshop .. "/register", ann) -- already registered
  visit.post(workshop .. "/register", bob)
  visit.post(workshop .. "/register", cy)
  visit.post(workshop .. "/cancel", ann)
  visit.refused(workshop .. "/cancel", ann) -- already cancelled
  visit.get(workshop)
  visit.post(workshop .. "/cancel", bob)
  visit.post(workshop .. "/cancel", cy)
end)
