-- An alert opens at most one ticket.
do
  local tickets = {}
  bus:invariant("one_ticket_for_an_alert", function(event)
    if event.type ~= "HelpdeskAnswered" or event.data.status ~= 201 or not event.data.body then return end
    local alert, ticket = event.key .. " alert " .. event.data.about.alert, json.decode(event.data.body).ticket
    if (tickets[alert] or ticket) ~= ticket then return false, alert .. " has two tickets" end
    tickets[alert] = ticket
  end)
end
