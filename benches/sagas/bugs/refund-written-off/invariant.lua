-- The gateway never pays back more than the refunds that stand in the books.
do
  local amounts, booked, paid = {}, {}, {}
  bus:invariant("refunds_are_in_the_books", function(event)
    local key, data = event.key, event.data
    if event.type == "RefundRequested" then
      amounts[key .. "/" .. data.refund] = data.amount
      booked[key] = (booked[key] or 0) + data.amount
    elseif event.type == "RefundFailed" then
      booked[key] = booked[key] - amounts[key .. "/" .. data.refund]
    elseif event.type == "RefundAnswered" and data.status == 201 and data.body then
      paid[key] = json.decode(data.body).refunded
    else
      return
    end
    if (paid[key] or 0) > booked[key] then return false, key .. ": paid back " .. paid[key] .. ", booked " .. booked[key] end
  end)
end
