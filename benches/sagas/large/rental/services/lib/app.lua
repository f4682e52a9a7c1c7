-- Shared by all services: streams, routes, providers and the calendar.
local app = { DAY = 86400 }

function app.today() return os.time() // app.DAY end

function app.id(kind) return ("%s%010x"):format(kind, math.random(1 << 39)) end

-- Checks for the fields of a body.
function app.int(low, high)
  return function(value) return math.type(value) == "integer" and value >= low and value <= high end
end
function app.name(value) return type(value) == "string" and #value <= 48 and value:find("^[%w_-]+$") ~= nil end
function app.flag(value) return value == nil or type(value) == "boolean" end
function app.optional(check) return function(value) return value == nil or check(value) end end
app.money = app.int(1, 1000000)

function app.conflict(why) return 409, { error = why } end

function app.route(method, path, fields, handler)
  bus:add_route(path, method, function(_, _, args, body)
    if type(body) ~= "table" then body = {} end
    for field, check in pairs(fields) do
      if not check(body[field]) then return 400, { error = field } end
    end
    return handler(body, args)
  end)
end

function app.when(event_type, handler)
  bus:add_event_listener(event_type, function(_, _, _, data) handler(data) end)
end

-- A stream is the events of the keys "<kind>-<id>". Each event has its id in the field <kind>.
function app.stream(kind)
  local stream = {}
  local function key(id) return kind .. "-" .. id end
  local function stamped(id, data)
    local copy = { [kind] = id }
    for field, value in pairs(data or {}) do copy[field] = value end
    return copy
  end

  function stream.project(blank, reducers)
    local encoded = json.encode(blank)
    for event_type, reduce in pairs(reducers) do
      bus:add_rebuild_handler(event_type, function(_, event_key, _, data)
        local state = redis:get(event_key) or json.decode(encoded)
        state.id = data[kind]
        reduce(state, data)
        redis:set(event_key, state)
      end)
    end
  end

  -- The handler runs again if what it has loaded changes before its commit.
  function stream.load(id)
    bus:guard(key(id))
    return redis:get(key(id))
  end

  function stream.append(id, event_type, data) bus:send(event_type, key(id), false, nil, stamped(id, data)) end

  function stream.remind(id, event_type, time, data) bus:schedule(event_type, key(id), stamped(id, data), time) end

  function stream.forget(id, event_type) bus:cancel(key(id), event_type) end

  -- A route about one existing thing of this kind.
  function stream.route(method, path, fields, handler)
    app.route(method, path, fields, function(body, args)
      local state = stream.load(args[kind] or body[kind])
      if not state then return 404, { error = kind } end
      return handler(state, body, args)
    end)
  end

  -- Returns a function that sends a request to a provider. It is repeated until the provider has said yes or no.
  function stream.operation(provider, path, answer, settled)
    local function ask(request)
      bus:call(provider, key(request[kind]), { path = path, json = request, about = request, answer = answer })
    end
    app.when(answer, function(outcome)
      local accepted = bus:effect(outcome) == "done"
      if not accepted and outcome.status ~= 402 then return ask(outcome.about) end
      settled(stream.load(outcome.about[kind]), accepted, outcome.about)
    end)
    return ask
  end

  return stream
end

function app.becomes(status) return function(state) state.status = status end end

-- A reducer that keeps all fields of the event.
function app.begins(status)
  return function(state, data)
    for field, value in pairs(data) do state[field] = value end
    state.status = status
  end
end

return app
