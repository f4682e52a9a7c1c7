local FIXED = false

-- Videos are queued, and a worker has them encoded.
bus:register("queue")

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or {} end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("JobQueued", function(job, data) job.video = data.video end)
fold("JobClaimed", function(job, data) job.status, job.claim = "active", data.claim end)
fold("JobClosed", function(job, data) job.status = data.status end)

local function lock(key) bus:schedule("LockDue", key, {}, { after = 5, name = "lock" }) end

local function claim(key, video, number)
  send("JobClaimed", key, { video = video, claim = number })
  lock(key)
end

bus:add_route("/jobs/{id}", GET, function(_, _, args) return HTTP_OK, state("job-" .. args.id) end)

bus:add_route("/jobs/{id}", POST, function(_, _, args, data)
  local key = "job-" .. args.id
  local job = state(key)
  local video = text(data, "video")
  if not video then return HTTP_BAD_REQUEST end
  if job.video then return HTTP_CONFLICT end
  send("JobQueued", key, { video = video })
  claim(key, video, 1)
  return HTTP_ACCEPTED
end)

bus:add_event_listener("LockDue", function(_, key, _, data)
  local job = state(key)
  if job.status ~= "active" then return end
  if FIXED then
    lock(key)
  else
    -- BUG: the lock is never renewed, so a job that still runs counts as stalled.
    claim(key, job.video, job.claim + 1)
  end
end)

bus:add_event_listener("WorkEnded", function(_, key, _, data)
  local job = state(key)
  if job.status ~= "active" then return end
  send("JobClosed", key, { status = data.status })
  bus:cancel(key, "lock")
end)
