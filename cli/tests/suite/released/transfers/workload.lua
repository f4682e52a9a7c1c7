bus:actions({ service = "accounts", "POST /transfers", { "GET /total", weight = 1 }, { "GET /total?refuse=yes", weight = 1 } })

bus:invariant("total_is_zero", function(seen)
  local pence = seen.type == "answer" and type(seen.body) == "table" and seen.body.pence
  assert(not pence or pence == 0, "the total is not 0")
end)
