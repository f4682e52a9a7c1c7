local FIXED = false

-- Developers request namespaces. Each comes with a dashboard.
bus:register("hub")
bus:outside("dashboards", { key_lifetime = 1e10 })

local function effect_of(outcome)
  if outcome.status and outcome.status // 100 == 2 then return "done" end
  return (outcome.in_doubt or not outcome.status) and "unknown" or "refused"
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { generation = 0 } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("NamespaceCreated", function(namespace, data)
  namespace.status, namespace.dashboard, namespace.generation = "active", "pending", data.generation
end)
fold("DashboardProvisioned", function(namespace, data) namespace.dashboard = data.status end)
fold("DeletionRequested", function(namespace) namespace.status = "deleting" end)
fold("DashboardRemoved", function(namespace) namespace.dashboard = nil end)
fold("NamespaceRemoved", function(namespace) namespace.status = nil end)

local function ask(key, generation, path, answer)
  bus:call("dashboards", key, { path = path, json = { dashboard = key .. "/" .. generation }, timeout = 2, deadline = 4, answer = answer })
end

bus:add_route("/namespaces/{id}", GET, function(_, _, args) return HTTP_OK, state("namespace-" .. args.id) end)

bus:add_route("/namespaces/{id}", POST, function(_, _, args, data)
  local key = "namespace-" .. args.id
  local namespace = state(key)
  if namespace.status or namespace.dashboard then return HTTP_CONFLICT end
  send("NamespaceCreated", key, { generation = namespace.generation + 1 })
  ask(key, namespace.generation + 1, "/create", "CreationAnswered")
  return HTTP_ACCEPTED
end)

bus:add_route("/namespaces/{id}/delete", POST, function(_, _, args, data)
  local key = "namespace-" .. args.id
  local namespace = state(key)
  if namespace.status ~= "active" then return HTTP_CONFLICT end
  send("DeletionRequested", key, {})
  send("RemovalDue", key, {})
  return HTTP_ACCEPTED
end)

bus:add_event_listener("CreationAnswered", function(_, key, _, data)
  local namespace = state(key)
  if namespace.dashboard ~= "pending" then return end
  send("DashboardProvisioned", key, { status = effect_of(data) == "done" and "active" or "needs_review" })
end)

bus:add_event_listener("RemovalDue", function(_, key, _, data)
  local namespace = state(key)
  ask(key, namespace.generation, "/delete", "RemovalAnswered")
end)

bus:add_event_listener("RemovalAnswered", function(_, key, _, outcome)
  if FIXED then
    if effect_of(outcome) ~= "done" then return bus:schedule("RemovalDue", key, {}, { after = 10 }) end
    send("DashboardRemoved", key, {})
  else
    -- BUG: if the agent fails, the parent goes all the same. The dashboard stays, and blocks the name.
    if effect_of(outcome) == "done" then send("DashboardRemoved", key, {}) end
  end
  send("NamespaceRemoved", key, {})
end)
