local FIXED = false

bus:register("sandboxes")
bus:outside("cluster", { key_lifetime = 1e10 })

local PREFIX = "sandbox-"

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

local function statuses(by_type)
  for event_type, status in pairs(by_type) do fold(event_type, function(state) state.status = status end) end
end

local function read(key)
  bus:guard(key)
  return redis:get(key)
end

local function on(event_type, react)
  bus:add_event_listener(event_type, function(_, key, _, data) react(key, data) end)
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

local SIZES = { small = true, large = true, huge = true }

fold("SandboxOrdered", function(sandbox, data) sandbox.status, sandbox.size, sandbox.owner, sandbox.term = "starting", data.size, data.owner, 1 end)
fold("SandboxExtended", function(sandbox, data) sandbox.term = data.term end)
fold("SandboxHandedOver", function(sandbox, data) sandbox.owner = data.owner end)
statuses({ SandboxStarted = "running", SandboxFailed = "failed", StopRequested = "stopping", SandboxStopped = "stopped" })

local function ask(key, method, path, body)
  bus:call("cluster", key, { method = method, path = path, json = body, about = { method = method }, answer = "ClusterAnswered", deadline = 30 })
end

local function begin_term(key, term)
  bus:schedule("TermDue", key, { term = term }, { after = 8 * 3600 })
end

local function stop(key, reason)
  bus:send("StopRequested", key, false, nil, { reason = reason })
  ask(key, "DELETE", "/machines/" .. key)
end

view("/sandboxes/{id}", { "status", "size", "owner", "term" })

create("/sandboxes/{id}", function(key, data)
  if not SIZES[data.size] or not text(data.owner) then return HTTP_BAD_REQUEST end
  bus:send("SandboxOrdered", key, false, nil, { size = data.size, owner = data.owner })
  ask(key, "POST", "/machines", { name = key, size = data.size })
  return HTTP_ACCEPTED
end)

command("/sandboxes/{id}/extend", function(key, sandbox)
  if sandbox.status ~= "running" or sandbox.term == 3 then return HTTP_CONFLICT end
  bus:send("SandboxExtended", key, false, nil, { term = sandbox.term + 1 })
  begin_term(key, sandbox.term + 1)
  return HTTP_OK
end)

command("/sandboxes/{id}/owner", function(key, sandbox, data)
  if not text(data.owner) then return HTTP_BAD_REQUEST end
  if sandbox.status ~= "running" then return HTTP_CONFLICT end
  bus:send("SandboxHandedOver", key, false, nil, { owner = data.owner })
  return HTTP_OK
end)

command("/sandboxes/{id}/stop", function(key, sandbox)
  if sandbox.status ~= "running" then return HTTP_CONFLICT end
  bus:cancel(key, "TermDue")
  stop(key, "owner")
  return HTTP_ACCEPTED
end)

local function is_rejected(outcome)
  if FIXED then return outcome.status == 402 end
  -- BUG: the name is taken by an earlier attempt of this very call.
  return outcome.status == 402 or outcome.status == 409
end

on("ClusterAnswered", function(key, outcome)
  local sandbox, is_done = read(key), bus:effect(outcome) == "done"
  if outcome.about.method == "DELETE" then
    if not is_done then return ask(key, "DELETE", "/machines/" .. key) end
    bus:send("SandboxStopped", key, false, nil, {})
  elseif is_done then
    bus:send("SandboxStarted", key, false, nil, {})
    begin_term(key, 1)
  elseif is_rejected(outcome) then
    bus:send("SandboxFailed", key, false, nil, {})
  elseif outcome.status == 404 then
    ask(key, "POST", "/machines", { name = key, size = sandbox.size })
  else
    ask(key, "GET", "/machines/" .. key)
  end
end)

on("TermDue", function(key, due)
  local sandbox = read(key)
  if sandbox.status == "running" and sandbox.term == due.term then stop(key, "time") end
end)
