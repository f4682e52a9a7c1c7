-- A till writes a single taking and a batch into its shop's journal.
visits("journals", function(visit)
  local journal = "/journals/" .. one_of({ "market", "station" })
  visit.post(journal .. "/entries", { amount = math.random(100) })
  visit.refused(journal .. "/entries", { amount = 0 }) -- not positive
  visit.post(journal .. "/batches", { amounts = { math.random(100), math.random(100), math.random(100) } })
  visit.refused(journal .. "/batches", {}) -- no amounts
  visit.get(journal)
end)
