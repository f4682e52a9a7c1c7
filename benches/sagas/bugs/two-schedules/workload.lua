-- An operator schedules two jobs, changes the interval of one, and disables the other.
visits("scheduler", function(visit, id)
  local kept, disabled = "/jobs/" .. id .. "-kept", "/jobs/" .. id .. "-disabled"
  visit.post(kept .. "/schedule", { every = one_of({ 20, 30 }) })
  visit.refused(kept .. "/schedule", { every = 5 }) -- too often
  visit.post(kept .. "/schedule", { every = 10 })
  visit.post(disabled .. "/schedule", { every = one_of({ 10, 20, 30 }) })
  visit.post(disabled .. "/disable")
  visit.refused(disabled .. "/disable") -- already disabled
  visit.get(kept)
end)
