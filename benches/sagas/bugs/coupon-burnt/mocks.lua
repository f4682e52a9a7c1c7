bus:outside("payments", function(request)
  if request.json.amount > 5000 then return 402, { error = "declined" } end
  return HTTP_CREATED, { charge = request.idempotency_key }
end)
