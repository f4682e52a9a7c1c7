bus:outside("executor", function(request) return HTTP_OK, { execution = request.idempotency_key } end)
