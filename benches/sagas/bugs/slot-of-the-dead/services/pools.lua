local FIXED = false

-- The members of a team submit tasks to its pool, which runs two at a time.
bus:register("pools")
bus:outside("executor", { key_lifetime = 1e10 })

local function effect_of(outcome)
  if outcome.status and outcome.status // 100 == 2 then return "done" end
  return (outcome.in_doubt or not outcome.status) and "unknown" or "refused"
end

local CAPACITY, LEASE = 2, 1200

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { tasks = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("TaskSubmitted", function(pool, data) pool.tasks[data.task] = { command = data.command, status = "ready" } end)
fold("TaskLaunched", function(pool, data) pool.tasks[data.task].status = "running" end)
fold("LeaseLapsed", function(pool, data) pool.tasks[data.task].status = "silent" end)
fold("TaskEnded", function(pool, data) pool.tasks[data.task].status = data.status end)

bus:add_route("/pools/{id}", GET, function(_, _, args) return HTTP_OK, state("pool-" .. args.id) end)

bus:add_route("/pools/{id}/tasks", POST, function(_, _, args, data)
  local key = "pool-" .. args.id
  local pool = state(key)
  local command = text(data, "command")
  if not command then return HTTP_BAD_REQUEST end
  send("TaskSubmitted", key, { task = #pool.tasks + 1, command = command })
  send("DispatchWanted", key, {})
  return HTTP_ACCEPTED, { task = #pool.tasks + 1 }
end)

bus:add_event_listener("DispatchWanted", function(_, key, _, data)
  local pool = state(key)
  local free = CAPACITY
  for _, task in ipairs(pool.tasks) do
    if FIXED then
      if task.status == "running" then free = free - 1 end
    else
      -- BUG: a task keeps its slot until it ends, also if its executor is dead and its lease has lapsed.
      if task.status == "running" or task.status == "silent" then free = free - 1 end
    end
  end
  for number, task in ipairs(pool.tasks) do
    if task.status == "ready" then
      if free <= 0 then return send("TaskDeferred", key, { task = number }) end
      free = free - 1
      local execution = "execution-" .. key .. "/" .. number
      send("TaskLaunched", key, { task = number })
      bus:schedule("LeaseDue", key, { task = number }, { after = LEASE, name = "lease-" .. number })
      bus:call("executor", execution, { path = "/executions", json = { command = task.command }, idempotency_key = execution,
        timeout = 2, deadline = 4, expiry = LEASE, about = { pool = key, task = number }, answer = "ExecutorAnswered" })
    end
  end
end)

bus:add_event_listener("ExecutorAnswered", function(_, _, _, outcome)
  local effect, key, task = effect_of(outcome), outcome.about.pool, outcome.about.task
  if effect == "unknown" then return end
  send("TaskEnded", key, { task = task, status = effect == "done" and "succeeded" or "failed" })
  send("DispatchWanted", key, {})
  bus:cancel(key, "lease-" .. task)
end)

bus:add_event_listener("LeaseDue", function(_, key, _, data)
  local pool = state(key)
  if pool.tasks[data.task].status ~= "running" then return end
  send("LeaseLapsed", key, data)
  send("DispatchWanted", key, {})
end)
