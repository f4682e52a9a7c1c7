-- A member buys in the shop and at a partner, and looks at the points.
visits("feed", function(visit, id)
  local member = one_of({ "ann", "bob" })
  local shop, partner = "/purchases/" .. id .. "-shop", "/purchases/" .. id .. "-partner"
  local purchase = { member = member, amount = math.random(100), origin = "shop" }
  visit.post(shop, purchase)
  visit.refused(shop, purchase) -- already recorded
  visit.post(partner, { member = member, amount = math.random(100), origin = "partner" })
  visit.get(shop)
  visit.get("/members/" .. member, "loyalty")
end)
