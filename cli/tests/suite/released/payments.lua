-- A workload for `wallets.lua`, which its third payment fails.
bus:actions({ service = "wallets", ids = { wallet = 1 }, { "POST /wallets/{wallet}", { note = "tea" } } })

local count = 0
bus:invariant("at_most_two_payments", function(event)
  if event.type == "Credited" then count = count + 1 end
  return count <= 2
end)
