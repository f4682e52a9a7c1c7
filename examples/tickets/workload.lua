bus:actions({ service = "tickets", "POST /tickets" })

-- A program has no log of events, so its responses are judged.
bus:at_the_end("sold_once", function(responses)
  local sold = {}
  for _, response in ipairs(responses) do
    if response.status == 201 then
      if sold[response.body] then return false, "ticket " .. response.body .. " was sold twice" end
      sold[response.body] = true
    end
  end
end)
