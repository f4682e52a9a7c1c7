local FIXED = false

bus:register("boards")

local PREFIX = "board-"

local function text(value)
  return type(value) == "string" and #value <= 64 and value:match("^[%w_.@-]+$") or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local state = redis:get(key) or {}
    change(state, data)
    redis:set(key, state)
  end)
end

local function read(key)
  bus:guard(key)
  return redis:get(key)
end

local function create(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    if read(key) then return HTTP_CONFLICT end
    return act(key, type(data) == "table" and data or {}, args)
  end)
end

local function command(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    local state = read(key)
    if not state then return HTTP_NOT_FOUND end
    return act(key, state, type(data) == "table" and data or {}, args)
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

local COLUMNS = { todo = true, doing = true, done = true }
local VIEWS = { overview = { "title", "column", "owner" } }

fold("BoardOpened", function(board) board.cards, board.views = {}, {} end)
fold("ViewsRegistered", function(board, data) board.views = data.views end)
fold("CardAdded", function(board, data) board.cards[data.card] = { title = data.title, owner = data.owner, column = "todo" } end)
fold("CardMoved", function(board, data) board.cards[data.card].column = data.column end)
fold("CardAssigned", function(board, data) board.cards[data.card].owner = data.owner end)
fold("CardArchived", function(board, data) board.cards[data.card].archived = true end)

local function views_of(key, board)
  if board.views.overview then return board.views end
  local views = {}
  if not FIXED then
    -- BUG: a view that this release no longer has goes on writing the same tiles.
    views = board.views
  end
  for name, fields in pairs(VIEWS) do views[name] = fields end
  bus:send("ViewsRegistered", key, false, nil, { views = views })
  return views
end

local function render(key, board, name, card)
  for _, fields in pairs(views_of(key, board)) do
    local tile = {}
    for _, field in ipairs(fields) do tile[field] = card[field] end
    bus:send("TileRendered", key, false, nil, { card = name, tile = tile })
  end
end

local function card_command(verb, act)
  command("/boards/{id}/cards/{card}/" .. verb, function(key, board, data, args)
    local card = board.cards[args.card]
    if not card then return HTTP_NOT_FOUND end
    if card.archived then return HTTP_CONFLICT end
    return act(key, board, args.card, card, data)
  end)
end

view("/boards/{id}", { "cards" })

create("/boards/{id}", function(key)
  bus:send("BoardOpened", key, false, nil, {})
  views_of(key, { views = {} })
  return HTTP_CREATED
end)

command("/boards/{id}/cards/{card}", function(key, board, data, args)
  if not text(data.title) or not text(data.owner) then return HTTP_BAD_REQUEST end
  if board.cards[args.card] then return HTTP_CONFLICT end
  bus:send("CardAdded", key, false, nil, { card = args.card, title = data.title, owner = data.owner })
  render(key, board, args.card, { title = data.title, owner = data.owner, column = "todo" })
  return HTTP_CREATED
end)

card_command("move", function(key, board, name, card, data)
  if not COLUMNS[data.column] then return HTTP_BAD_REQUEST end
  card.column = data.column
  bus:send("CardMoved", key, false, nil, { card = name, column = data.column })
  render(key, board, name, card)
  return HTTP_OK
end)

card_command("assign", function(key, board, name, card, data)
  if not text(data.owner) then return HTTP_BAD_REQUEST end
  card.owner = data.owner
  bus:send("CardAssigned", key, false, nil, { card = name, owner = data.owner })
  render(key, board, name, card)
  return HTTP_OK
end)

card_command("archive", function(key, _, name)
  bus:send("CardArchived", key, false, nil, { card = name })
  return HTTP_OK
end)
