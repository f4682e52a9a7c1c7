-- Things whose state is the fold of the events of one key, "<prefix>-<id>".
local store = {}

-- `field` is the field of each event that has the id. `blank` makes the state before the first event.
function store.define(prefix, field, blank, folds)
  local things = {}

  function things.key(id) return prefix .. "-" .. id end

  function things.new(id)
    local state = blank()
    state.id = id
    return state
  end

  -- The handler runs again if the key changes before its commit.
  function things.find(id)
    bus:guard(things.key(id))
    return redis:get(things.key(id))
  end

  function things.find_or_new(id) return things.find(id) or things.new(id) end

  -- Sends an event, and folds it into the handler's copy of the state, so that its next decision sees it.
  function things.record(state, event_type, data)
    data = data or {}
    data[field] = state.id
    bus:send(event_type, things.key(state.id), false, nil, data)
    if folds[event_type] then folds[event_type](state, data) end
  end

  function things.set_timer(state, name, event_type, at, data)
    data[field] = state.id
    bus:schedule(event_type, things.key(state.id), data, { name = name, at = at })
  end

  function things.cancel_timer(state, name) bus:cancel(things.key(state.id), name) end

  for event_type, fold in pairs(folds) do
    bus:add_rebuild_handler(event_type, function(_, key, _, data)
      local state = redis:get(key) or things.new(data[field])
      fold(state, data)
      redis:set(key, state)
    end)
  end

  return things
end

function store.empty() return {} end

function store.on(event_type, listener)
  bus:add_event_listener(event_type, function(_, _, _, data) listener(data) end)
end

-- The values of a map that `wanted` accepts, or all of them, by their field `rank`.
function store.ranked(map, wanted)
  local list = {}
  for _, item in pairs(map) do
    if not wanted or wanted(item) then table.insert(list, item) end
  end
  table.sort(list, function(a, b) return a.rank < b.rank end)
  return list
end

return store
