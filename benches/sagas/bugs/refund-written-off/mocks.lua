do
  local replies, totals = {}, {}
  bus:outside("gateway", function(request)
    local id, refund = request.idempotency_key, request.json
    if refund.amount > 5000 then return 402, { error = "over the limit" } end
    if not replies[id] then
      totals[refund.payment] = (totals[refund.payment] or 0) + refund.amount
      replies[id] = { refunded = totals[refund.payment] }
    end
    return HTTP_CREATED, replies[id]
  end)
end
