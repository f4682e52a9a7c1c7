-- A member submits a task to the team's pool.
visits("pools", function(visit, id)
  local pool = "/pools/" .. one_of({ "data", "web" })
  visit.post(pool .. "/tasks", { command = "build " .. id })
  visit.refused(pool .. "/tasks", {}) -- no command
  visit.get(pool)
end)
