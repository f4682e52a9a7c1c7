-- A developer starts a run for a change, and looks at it.
visits("runs", function(visit, id)
  local run = "/runs/" .. id
  visit.post(run, { change = "change-" .. id })
  visit.refused(run, { change = "change-" .. id }) -- already started
  visit.get(run)
end)
