bus:register("worker")
bus:outside("encoder", { key_lifetime = 1e10 })

local function effect_of(outcome)
  if outcome.status and outcome.status // 100 == 2 then return "done" end
  return (outcome.in_doubt or not outcome.status) and "unknown" or "refused"
end

local STATUSES = { done = "encoded", refused = "rejected", unknown = "needs_review" }

bus:add_event_listener("JobClaimed", function(_, key, _, data)
  local work = "work-" .. key .. "/" .. data.claim
  bus:send("WorkBegan", key, true, nil, { claim = data.claim })
  bus:call("encoder", work, { path = "/encodings", json = { video = data.video }, idempotency_key = work,
    about = { job = key, claim = data.claim }, answer = "EncoderAnswered" })
end)

bus:add_event_listener("EncoderAnswered", function(_, _, _, outcome)
  bus:send("WorkEnded", outcome.about.job, true, nil, { claim = outcome.about.claim, status = STATUSES[effect_of(outcome)] })
end)
