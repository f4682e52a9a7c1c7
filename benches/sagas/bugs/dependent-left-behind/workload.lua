-- A developer requests a namespace, deletes it, and requests it anew.
visits("hub", function(visit, id)
  local namespace = "/namespaces/" .. id
  visit.post(namespace)
  visit.refused(namespace) -- already exists
  visit.get(namespace)
  visit.post(namespace .. "/delete")
  visit.refused(namespace .. "/delete") -- already deleted
  visit.post(namespace)
  visit.get(namespace)
end)
