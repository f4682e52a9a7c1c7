local function card_of(event) return event.key .. "/" .. event.data.card end

local CARD_CHANGES = { "CardMoved", "CardAssigned", "CardArchived" }

bus:workflow("card", {
  by = card_of,
  begins = "CardAdded",
  ends = "CardArchived",
  waits_after = { "CardAdded", "CardMoved", "CardAssigned" },
  next = { CardAdded = CARD_CHANGES, CardMoved = CARD_CHANGES, CardAssigned = CARD_CHANGES },
})

bus:invariant("tiles_catch_up_with_their_cards", {
  by = card_of,
  on = {
    CardAdded = function(state, event)
      state.title, state.owner, state.column = event.data.title, event.data.owner, "todo"
    end,
    CardMoved = function(state, event) state.column = event.data.column end,
    CardAssigned = function(state, event) state.owner = event.data.owner end,
    CardArchived = function(state) state.is_archived = true end,
    TileRendered = function(state, event) state.tile = event.data.tile end,
  },
  at_rest = function(state)
    if state.is_archived then return end
    local tile = assert(state.tile, "has no tile")
    assert(tile.title == state.title, "its tile has another title")
    assert(tile.column == state.column, "its tile has another column")
    -- The former release renders no owner.
    assert(tile.owner == nil or tile.owner == state.owner, "its tile has another owner")
  end,
})

local function has_fields(tile, fields)
  for _, field in ipairs(fields) do
    if tile[field] == nil then return false end
  end
  return true
end

bus:invariant("tiles_fill_a_registered_view", {
  start = { views = {} },
  on = {
    ViewsRegistered = function(state, event) state.views = event.data.views end,
    TileRendered = function(state, event)
      for _, fields in pairs(state.views) do
        if has_fields(event.data.tile or {}, fields) then return end
      end
      return false, "the tile of " .. event.data.card .. " fills no registered view"
    end,
  },
})

-- At the end, read each board that a request has named.
bus:inspect(function(requests)
  local reads, seen = {}, {}
  for _, request in ipairs(requests) do
    local id = request.path:match("^/boards/([^/]+)")
    if id and not seen[id] then
      seen[id] = true
      table.insert(reads, { service = "wall", path = "/walls/" .. id })
    end
  end
  return reads
end)

-- The bodies of those reads, by event key.
local function final_reads(responses)
  local bodies = {}
  for _, response in ipairs(responses) do
    if response.at_the_end and response.status == 200 then
      bodies["board-" .. response.path:match("[^/]+$")] = response.body
    end
  end
  return bodies
end

-- The latest tile of each card of a board that is not archived.
local function live_tiles(events, key)
  local tiles, archived = {}, {}
  for _, event in ipairs(events) do
    if event.key == key and event.type == "TileRendered" then tiles[event.data.card] = event.data.tile end
    if event.key == key and event.type == "CardArchived" then archived[event.data.card] = true end
  end
  for card in pairs(archived) do tiles[card] = nil end
  return tiles
end

bus:at_the_end("the_wall_shows_the_latest_tiles", function(events, responses)
  for key, wall in pairs(final_reads(responses)) do
    for card, tile in pairs(live_tiles(events, key)) do
      local shown = assert(wall.tiles[card], key .. ": the wall lacks " .. card)
      for _, field in ipairs({ "title", "column", "owner" }) do
        assert(shown[field] == tile[field], key .. ": the wall has another " .. field .. " for " .. card)
      end
    end
  end
end)

bus:at_the_end("the_wall_shows_no_other_tiles", function(events, responses)
  for key, wall in pairs(final_reads(responses)) do
    local tiles = live_tiles(events, key)
    for card in pairs(wall.tiles) do
      assert(tiles[card], key .. ": the wall shows " .. card .. ", which is archived or unknown")
    end
  end
end)
