bus:register("wall")

local PREFIX = "board-"

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local state = redis:get(key) or {}
    change(state, data)
    redis:set(key, state)
  end)
end

local function view(path, fields)
  bus:add_route(path, GET, function(_, _, args)
    local state, shown = redis:get(PREFIX .. args.id), {}
    if not state then return HTTP_NOT_FOUND end
    for _, field in ipairs(fields) do shown[field] = state[field] end
    return HTTP_OK, shown
  end)
end

fold("BoardOpened", function(wall) wall.tiles = {} end)
fold("TileRendered", function(wall, data) wall.tiles[data.card] = data.tile end)
fold("CardArchived", function(wall, data) wall.tiles[data.card] = nil end)

view("/walls/{id}", { "tiles" })
