-- The highest accepted bid wins.
do
  local highest = {}
  bus:invariant("highest_bid_wins", function(event)
    if event.type == "BidAccepted" then highest[event.key] = math.max(highest[event.key] or 0, event.data.price) end
    if event.type == "AuctionClosed" and event.data.price < (highest[event.key] or 0) then
      return false, event.key .. " went for " .. event.data.price .. " despite a bid of " .. highest[event.key]
    end
  end)
end
