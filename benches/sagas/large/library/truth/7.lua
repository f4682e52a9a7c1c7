local function lower(s, e) s.balance = s.balance - e.data.amount end

bus:invariant("truth_7", {
  by = function(e)
    if e.type ~= "RequestAnswered" then return e.data.patron end
    local request = e.data.request
    if e.data.status == 200 and request.route == "/accounts/{patron}/cash" then return request.parameters.patron end
  end,
  start = { balance = 0 },
  on = {
    FeeCharged = function(s, e) s.balance = s.balance + e.data.amount end,
    FeePaid = lower,
    FeeWaived = lower,
    FeeCancelled = function(s, e) s.balance = s.balance - e.data.dropped end,
    RequestAnswered = function(s, e)
      local body = type(e.data.body) == "string" and json.decode(e.data.body) or e.data.body
      assert(body.balance == s.balance, "is told the balance from before the payment")
    end,
  },
})
