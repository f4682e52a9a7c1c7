-- A response depends only on the request and on the card of its charge, so a repeated reference gets the same response.
local charged_on = {}

bus:outside("gateway", function(request)
  local body = request.json
  if request.path == "/charges" then
    charged_on[body.reference] = body.card
    if body.card == "declined" then return 402, { error = "declined" } end
    if body.card == "limited" and body.amount > 1000 then return 402, { error = "limit" } end
  elseif request.path == "/refunds" then
    if charged_on[body.reference] == "expiring" then return 402, { error = "card_expired" } end
  else
    return 404, {}
  end
  return 201, { reference = body.reference }
end)

bus:outside("mailer", function(request)
  if request.path ~= "/messages" then return 404, {} end
  if request.json.email:find("^gone") then return 410, { error = "no_such_mailbox" } end
  return 202, { reference = request.json.reference }
end)
