bus:outside("encoder", function(request) return HTTP_CREATED, { encoding = request.idempotency_key } end)
