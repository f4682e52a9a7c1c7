-- A member uploads an attachment to a team, uploads the same content again, and fetches the team's first.
visits("uploads", function(visit, id)
  local team = "/teams/" .. one_of({ "design", "sales" })
  visit.post(team .. "/uploads", { content = "notes of " .. id })
  visit.refused(team .. "/uploads", {}) -- no content
  visit.post(team .. "/uploads", { content = "notes of " .. id })
  visit.get(team)
  visit.get(team .. "/blobs/b1")
  visit.get(team .. "/blobs/unknown") -- not found
end)
