-- Helpers of all services: input, the calendar, streams of events, and providers.
local office = { DAY = 86400, PERIOD = 20, PERIODS = 12, LAST_DAY = 240 }

function office.between(value, low, high) return math.type(value) == "integer" and value >= low and value <= high end
function office.is_money(value) return office.between(value, 1, 10000000) end
function office.is_name(value) return type(value) == "string" and #value <= 40 and value:find("^[%w_-]+$") ~= nil end
function office.id(kind) return ("%s%010x"):format(kind, math.random(1 << 39)) end
function office.conflict(why) return 409, { error = why } end

function office.period_of(day) return (day - 1) // office.PERIOD + 1 end
function office.pay_for(salary, days) return salary * days // office.PERIOD end

-- How many of the days `first` to `last` lie in the period.
function office.days_in(period, first, last)
  return math.max(0, math.min(last, period * office.PERIOD) - math.max(first, (period - 1) * office.PERIOD + 1) + 1)
end

local METHODS = { GET = GET, POST = POST, PUT = PUT }

function office.serve(line, handler)
  local method, path = line:match("(%S+) (%S+)")
  bus:add_route(path, METHODS[method], function(_, _, params, body)
    if type(body) ~= "table" then body = {} end
    return handler(params, body)
  end)
end

function office.when(name, handler)
  bus:add_event_listener(name, function(_, _, _, event) handler(event) end)
end

-- The keys `kind-ID`. Their events and timers carry the ID in `field`.
function office.stream(kind, field)
  local stream = {}
  local function stamped(id, event)
    event[field or kind] = id
    return event
  end
  function stream.key(id) return kind .. "-" .. id end
  function stream.load(id)
    bus:guard(stream.key(id))
    return redis:get(stream.key(id))
  end
  -- A decision, which is made again if the key has changed.
  function stream.record(id, name, event) bus:send(name, stream.key(id), false, nil, stamped(id, event)) end
  -- A message, which holds whatever the key's state is.
  function stream.notify(id, name, event) bus:send(name, stream.key(id), true, nil, stamped(id, event)) end
  function stream.remind(id, name, days, event, label)
    bus:schedule(name, stream.key(id), stamped(id, event), { after = days * office.DAY, name = label })
  end
  function stream.project(tables, reducers)
    for name, reduce in pairs(reducers) do
      bus:add_rebuild_handler(name, function(_, key, _, event)
        local state = redis:get(key) or {}
        for _, part in ipairs(tables) do state[part] = state[part] or {} end
        reduce(state, event)
        redis:set(key, state)
      end)
    end
  end
  return stream
end

-- Returns a function that posts to a provider, and repeats that until `settle(sent, status)` can be told the result.
function office.provider(name, path, answer, settle)
  bus:outside(name, { key_lifetime = 1e10 })
  local function post(key, sent) bus:call(name, key, { path = path, json = sent, about = sent, answer = answer }) end
  bus:add_event_listener(answer, function(_, key, _, outcome)
    if bus:effect(outcome) == "done" or outcome.status == 402 then
      settle(outcome.about, outcome.status)
    else
      post(key, outcome.about)
    end
  end)
  return post
end

return office
