local FIXED = false

bus:register("auctions")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local auction = redis:get(key) or { bids = {} }
    change(auction, data)
    redis:set(key, auction)
  end)
end

fold("AuctionOpened", function(auction, data) auction.open, auction.bidders = true, data.bidders end)
fold("BidAccepted", function(auction, data) table.insert(auction.bids, data) end)
fold("AuctionClosed", function(auction, data) auction.open, auction.winner = false, data.bidder end)

local function close(key, auction)
  local best = { price = 0 }
  for _, bid in ipairs(auction.bids) do
    if bid.price > best.price then best = bid end
  end
  bus:send("AuctionClosed", key, false, nil, best)
end

bus:add_route("/auctions/{id}", GET, function(_, _, args)
  local auction = redis:get("auction-" .. args.id)
  if not auction then return HTTP_NOT_FOUND end
  return HTTP_OK, auction
end)

bus:add_route("/auctions/{id}", POST, function(_, _, args, data)
  local key = "auction-" .. args.id
  local bidders = whole(data, "bidders")
  if not bidders then return HTTP_BAD_REQUEST end
  if redis:get(key) then return HTTP_CONFLICT end
  bus:send("AuctionOpened", key, false, nil, { bidders = bidders })
  bus:schedule("ClosingDue", key, {}, { after = 3 })
  return HTTP_CREATED
end)

bus:add_route("/auctions/{id}/bids/{bidder}", POST, function(_, _, args, data)
  local key = "auction-" .. args.id
  local auction, bid = redis:get(key), { bidder = args.bidder, price = whole(data, "price") }
  if not bid.price then return HTTP_BAD_REQUEST end
  if not auction or not auction.open then return HTTP_CONFLICT end
  for _, other in ipairs(auction.bids) do
    if other.bidder == bid.bidder then return HTTP_CONFLICT end
  end
  bus:send("BidAccepted", key, false, nil, bid)
  if FIXED then
    table.insert(auction.bids, bid)
    if #auction.bids == auction.bidders then close(key, auction) end
  else
    -- BUG: the bid that completes the auction is not yet among those that are compared.
    if #auction.bids + 1 == auction.bidders then close(key, auction) end
  end
  return HTTP_CREATED
end)

bus:add_event_listener("ClosingDue", function(_, key, _, _)
  local auction = redis:get(key)
  if auction.open then close(key, auction) end
end)
