do
  local tickets, count = {}, 0
  bus:outside("helpdesk", function(request)
    if not tickets[request.json.id] then
      count = count + 1
      tickets[request.json.id] = count
    end
    return HTTP_CREATED, { ticket = tickets[request.json.id] }
  end)
end
