-- A response depends only on the request and on the card of an earlier one, so a repeated reference gets the same response.
local card_of = {}

bus:outside("gateway", function(request)
  local body, path = request.json, request.path
  if path == "/charges" or path == "/holds" then
    card_of[body.reference] = body.card
    if body.card == "declined" then return 402, { error = "declined" } end
    if body.card == "prepaid" and path == "/holds" then return 402, { error = "no_holds" } end
    if body.card == "limited" and path == "/charges" and body.amount > 10000 then return 402, { error = "limit" } end
  elseif path == "/settlements" then
    if card_of[body.deposit] == "expiring" and body.amount > 0 then return 402, { error = "hold_lapsed" } end
  elseif path == "/refunds" then
    if card_of[body.charge] == "expiring" then return 402, { error = "card_expired" } end
  else
    return 404, {}
  end
  return 201, { reference = body.reference }
end)

bus:outside("insurer", function(request)
  if request.json.amount > 100000 then return 402, { error = "above_policy" } end
  return 202, { reference = request.json.reference }
end)
