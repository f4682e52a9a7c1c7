bus:workflow("auctions_close_for_good", {
  begins = "AuctionOpened",
  ends = "AuctionClosed",
  next = { BidAccepted = { "BidAccepted", "AuctionClosed" } },
})

bus:invariant("best_bid_wins", {
  start = { bids = {} },
  on = {
    BidAccepted = function(state, event)
      state.best = math.max(state.best or 0, event.data.price)
      state.bids[event.data.bidder] = event.data.price
    end,
    AuctionClosed = function(state, event)
      local bidder, price = event.data.bidder, event.data.price
      assert(price == state.best and state.bids[bidder] == state.best, ("%s wins with %s, the best is %s"):format(bidder, price, state.best))
    end,
  },
})

bus:invariant("one_bid_each", {
  on = {
    BidAccepted = function(bidders, event)
      assert(not bidders[event.data.bidder], event.data.bidder .. " bids twice")
      bidders[event.data.bidder] = true
    end,
  },
})
