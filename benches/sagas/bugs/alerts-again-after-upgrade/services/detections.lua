local FIXED = false

-- The hosts of a site report signals. A rule raises alerts for those of the last day with a score of 50 or more.
bus:register("detections")

local THRESHOLD, LOOK_BACK = 50, 86400

local function text(data, field)
  local value = type(data) == "table" and data[field]
  return type(value) == "string" and #value > 0 and #value <= 100 and value or nil
end

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number <= 1000000 and number or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { signals = {}, alerts = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("SignalReported", function(site, data) table.insert(site.signals, data) end)
fold("AlertRaised", function(site, data) site.alerts[data.alert] = data end)

bus:add_route("/sites/{id}", GET, function(_, _, args) return HTTP_OK, state("site-" .. args.id) end)

bus:add_route("/sites/{id}/signals", POST, function(_, _, args, data)
  local key = "site-" .. args.id
  local site = state(key)
  local host, score = text(data, "host"), whole(data, "score")
  if not host or not score then return HTTP_BAD_REQUEST end
  send("SignalReported", key, { host = host, score = score, at = os.time() })
  send("RuleDue", key, { since = os.time() - LOOK_BACK })
  return HTTP_ACCEPTED
end)

local function alert_id(number, signal)
  if FIXED then
    return signal.host .. "/" .. number
  else
    -- BUG: the former release's alerts have other ids, so all within the look-back are raised again.
    return "score/" .. signal.host .. "/" .. number
  end
end

bus:add_event_listener("RuleDue", function(_, key, _, data)
  local site = state(key)
  for number, signal in ipairs(site.signals) do
    local id = alert_id(number, signal)
    if signal.at >= data.since and signal.score >= THRESHOLD and not site.alerts[id] then
      send("AlertRaised", key, { alert = id, signal = number, severity = signal.score >= 80 and "high" or "low" })
    end
  end
end)
