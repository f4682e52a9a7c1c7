local FIXED = false

-- Operators have jobs run every so many seconds, ten or more.
bus:register("scheduler")

local LEAD = 2

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number <= 1000000 and number or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { revision = 0, runs = 0 } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("ScheduleSaved", function(job, data) job.revision, job.every = data.revision, data.every end)
fold("JobRan", function(job) job.runs = job.runs + 1 end)

local function arm(key, trigger)
  bus:schedule("TriggerDue", key, trigger, { after = trigger.every - LEAD, name = "trigger-" .. trigger.revision })
end

local function save(key, job, every)
  local trigger = { revision = job.revision + 1, every = every }
  send("ScheduleSaved", key, trigger)
  if job.every then bus:cancel(key, "trigger-" .. job.revision) end
  if every then arm(key, trigger) end
  return HTTP_OK
end

bus:add_route("/jobs/{id}", GET, function(_, _, args) return HTTP_OK, state("job-" .. args.id) end)

bus:add_route("/jobs/{id}/schedule", POST, function(_, _, args, data)
  local key = "job-" .. args.id
  local job = state(key)
  local every = whole(data, "every")
  if not every or every < 10 then return HTTP_BAD_REQUEST end
  return save(key, job, every)
end)

bus:add_route("/jobs/{id}/disable", POST, function(_, _, args, data)
  local key = "job-" .. args.id
  local job = state(key)
  if not job.every then return HTTP_CONFLICT end
  return save(key, job, nil)
end)

bus:add_event_listener("TriggerDue", function(_, key, _, trigger)
  bus:schedule("RunDue", key, trigger, { after = LEAD, name = "run-" .. trigger.revision })
end)

bus:add_event_listener("RunDue", function(_, key, _, trigger)
  if FIXED then
    if trigger.revision ~= state(key).revision then return end
  else
    -- BUG: a trigger that was already picked up escapes its cancellation, and arms itself again.
    if not state(key).every then return end
  end
  send("JobRan", key, trigger)
  arm(key, trigger)
end)
