local FIXED = false

bus:register("printing")
bus:outside("rights", { key_lifetime = 1e10 })

local PREFIX = "job-"

local function whole(value, most)
  local number = type(value) == "number" and math.tointeger(value)
  return number and number > 0 and number <= (most or 1000000) and number or nil
end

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

local BATCH = 100

fold("JobAccepted", function(job, data) job.status, job.licence, job.copies, job.printed, job.turn = "running", data.licence, data.copies, 0, 1 end)
fold("BatchPrinted", function(job, data) job.printed = job.printed + data.copies end)
fold("JobResumed", function(job, data) job.status, job.turn = "running", data.turn end)
statuses({ JobPaused = "paused", JobFinished = "finished", JobStopped = "stopped" })

local function plan(key, turn)
  bus:schedule("BatchDue", key, { turn = turn }, { after = 2 })
end

view("/jobs/{id}", { "status", "licence", "copies", "printed" })

create("/jobs/{id}", function(key, data)
  if not text(data.licence) or not whole(data.copies, 500) then return HTTP_BAD_REQUEST end
  bus:send("JobAccepted", key, false, nil, { licence = data.licence, copies = data.copies })
  plan(key, 1)
  return HTTP_ACCEPTED
end)

command("/jobs/{id}/pause", function(key, job)
  if job.status ~= "running" then return HTTP_CONFLICT end
  bus:send("JobPaused", key, false, nil, {})
  return HTTP_OK
end)

command("/jobs/{id}/resume", function(key, job)
  if job.status ~= "paused" then return HTTP_CONFLICT end
  bus:send("JobResumed", key, false, nil, { turn = job.turn + 1 })
  plan(key, job.turn + 1)
  return HTTP_OK
end)

command("/jobs/{id}/cancel", function(key, job)
  if job.status ~= "running" and job.status ~= "paused" then return HTTP_CONFLICT end
  bus:send("JobStopped", key, false, nil, { reason = "customer", printed = job.printed })
  return HTTP_OK
end)

on("BatchDue", function(key, due)
  local job = read(key)
  if job.status ~= "running" or job.turn ~= due.turn then return end
  bus:call("rights", key, { method = "GET", path = "/licences", query = { id = job.licence }, about = due, answer = "LicenceAnswered", deadline = 30 })
end)

local function state_of(outcome)
  if bus:effect(outcome) == "done" and outcome.body ~= "" then return json.decode(outcome.body).state end
  if FIXED and outcome.status ~= 404 then return "pending" end
  -- BUG: any failed poll looks like a licence that is gone.
  return nil
end

on("LicenceAnswered", function(key, outcome)
  local job, state = read(key), state_of(outcome)
  if job.status ~= "running" or job.turn ~= outcome.about.turn then return end
  if state == "pending" then return plan(key, job.turn) end
  if state ~= "valid" then
    bus:send("JobStopped", key, false, nil, { reason = "licence", printed = job.printed })
    return
  end
  local copies = math.min(BATCH, job.copies - job.printed)
  bus:send("BatchPrinted", key, false, nil, { copies = copies })
  if job.printed + copies < job.copies then return plan(key, job.turn) end
  bus:send("JobFinished", key, false, nil, { printed = job.copies })
end)
