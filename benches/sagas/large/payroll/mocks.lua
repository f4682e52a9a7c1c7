-- Both providers act once for each `reference`, and give a repeat the same response.
bus:outside("bank", function(request)
  local account = request.json.account
  if account:find("^closed") then return 402, { error = "account_closed" } end
  if account:find("^abroad") then return 202, { status = "pending" } end
  return 201, { status = "settled" }
end)

bus:outside("tax", function(request)
  if request.json.tax_number == "invalid" then return 402, { error = "unknown_employer" } end
  return 201, { status = "accepted" }
end)
