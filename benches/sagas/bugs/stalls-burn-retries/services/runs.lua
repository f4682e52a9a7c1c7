local FIXED = false

-- An agent takes a change through three checks. A check that it does not pass is retried twice.
bus:register("runs")
bus:outside("agent", { key_lifetime = 1e10 })

local function effect_of(outcome)
  if outcome.status and outcome.status // 100 == 2 then return "done" end
  return (outcome.in_doubt or not outcome.status) and "unknown" or "refused"
end

local STEPS, RETRIES = { "lint", "test", "verify" }, 2

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { failures = 0, attempt = 0 } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("RunStarted", function(run, data) run.status, run.change = "running", data.change end)
fold("StepClaimed", function(run, data) run.step, run.attempt = data.step, data.attempt end)
fold("StepFailed", function(run) run.failures = run.failures + 1 end)
fold("StepPassed", function(run) run.failures = 0 end)
fold("RunEnded", function(run, data) run.status = data.status end)

local function claim(key, change, step, attempt)
  local about = { step = step, attempt = attempt }
  send("StepClaimed", key, about)
  bus:call("agent", key, { path = "/checks", json = { change = change, check = STEPS[step] }, timeout = 2, expiry = 4,
    idempotency_key = key .. "/" .. attempt, about = about, answer = "AgentAnswered" })
  bus:schedule("WatchDue", key, about, { after = 5, name = "watch" })
end

local function finish(key, status)
  send("RunEnded", key, { status = status })
  bus:cancel(key, "watch")
end

local function fail(key, run)
  send("StepFailed", key, { step = run.step })
  if run.failures >= RETRIES then return finish(key, "failed") end
  claim(key, run.change, run.step, run.attempt + 1)
end

bus:add_route("/runs/{id}", GET, function(_, _, args) return HTTP_OK, state("run-" .. args.id) end)

bus:add_route("/runs/{id}", POST, function(_, _, args, data)
  local key = "run-" .. args.id
  local run = state(key)
  local change = text(data, "change")
  if not change then return HTTP_BAD_REQUEST end
  if run.status then return HTTP_CONFLICT end
  send("RunStarted", key, { change = change })
  claim(key, change, 1, 1)
  return HTTP_ACCEPTED
end)

bus:add_event_listener("AgentAnswered", function(_, key, _, data)
  local run = state(key)
  if run.status ~= "running" or data.about.attempt ~= run.attempt then return end
  if effect_of(data) ~= "done" or data.body == "" then return end
  if not json.decode(data.body).passed then return fail(key, run) end
  send("StepPassed", key, { step = run.step })
  if run.step == #STEPS then return finish(key, "passed") end
  claim(key, run.change, run.step + 1, run.attempt + 1)
end)

bus:add_event_listener("WatchDue", function(_, key, _, data)
  local run = state(key)
  if run.status ~= "running" or data.attempt ~= run.attempt then return end
  if FIXED then
    claim(key, run.change, run.step, run.attempt + 1)
  else
    -- BUG: a stall is booked as a failure of the step, and uses up a retry.
    fail(key, run)
  end
end)
