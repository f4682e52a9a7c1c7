-- A colleague saves a file in a common folder, revises it, and looks at the folder and its index.
visits("folders", function(visit, id)
  local name, path = one_of({ "plans", "reports" }), one_of({ "agenda.txt", "budget.txt", "notes.txt" })
  local folder = "/folders/" .. name
  visit.post(folder .. "/files", { path = path, content = "draft of " .. id })
  visit.refused(folder .. "/files", { path = path }) -- no content
  visit.post(folder .. "/files", { path = path, content = "revision of " .. id })
  visit.get(folder)
  visit.get("/index/" .. name, "index")
end)
