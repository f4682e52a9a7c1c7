-- An editor writes a field of a common entry, and revises it with a text that needs tidying.
visits("dictionary", function(visit, id)
  local entry = "/entries/" .. one_of({ "apple", "bridge" })
  local field = one_of({ "definition", "example", "origin" })
  visit.post(entry .. "/edits", { field = field, value = "written by " .. id })
  visit.refused(entry .. "/edits", { field = field }) -- no value
  visit.post(entry .. "/edits", { field = field, value = "revised   by  " .. id })
  visit.get(entry)
end)
