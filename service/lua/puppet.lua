-- The puppet in Lua. See service/scenarios/README.md.

local settings = require "settings"

bus:register(settings.name or "accounts", { start = settings.start, retry_parked = settings.retry_parked })

local function say(line) log:info("puppet says " .. json.encode(line)) end

local function account_of(key) return redis:get(key) or { balance = 0, name = "" } end

local function guarded(key)
  bus:guard(key)
  return account_of(key)
end

local function fold(event_type, key, _, data)
  if settings.says_folds then say({ folds = key }) end
  local account = account_of(key)
  account.balance = account.balance + (data.amount or 0) * (event_type == "Withdrawn" and -1 or 1)
  account.name = data.name or account.name
  redis:set(key, account)
end
for _, event_type in ipairs({ "Deposited", "Withdrawn", "Signed" }) do bus:add_rebuild_handler(event_type, fold) end
for _, event_type in ipairs(settings.folds or {}) do bus:add_rebuild_handler(event_type, fold) end
for _, event_type in ipairs(settings.retired or {}) do bus:retired(event_type) end

local ends = {
  error = function() error("it fails") end,
  ["nil"] = function() error(nil) end,
  table = function() error({}) end,
  bytes = function() error("\xff\0") end,
  long = function() error(string.rep("x", 5 << 20)) end,
  retry = function() bus:retry("later") end,
  ["no data"] = function() bus:send("Made", "k", true, nil, { say }) end,
}

local function renew(key, reads)
  if reads == "events" then bus:query(key) end
  if reads == "guard" then bus:guard(key) end
  if reads == "version" then bus:send("Renewed", key, false, nil, {}) end
  bus:schedule("Echo", key, { balance = account_of(key).balance }, { after = 86400 })
end

local function total_of(count, is_unguarded)
  local total = 0
  for n = 0, count - 1 do
    local key = "k-" .. n
    local account = is_unguarded and redis:get_unguarded(key) or account_of(key)
    total = total + account.balance
  end
  return total
end

-- Returns why the order is refused, if it is.
local function carry_out(order)
  if order.totals then return bus:send("Stated", "statements", true, nil, { balance = total_of(order.totals, order.unguarded) }) end
  if order.counts then return bus:send("Stated", "statements", true, nil, { events = #bus:query(order.account) }) end
  if order.renews then return renew(order.account, order.renews) end
  local account = order.unguarded and redis:get_unguarded(order.account) or account_of(order.account)
  if order.needs and account_of(order.needs).balance == 0 then error("not yet") end
  local is_allowed = not order.unless or account_of(order.unless).balance == 0
  if order.greet then
    bus:send("Greeted", "letters", true, nil, { name = account.name })
  elseif is_allowed and account.balance >= order.amount then
    bus:send("Withdrawn", order.account, true, nil, { amount = order.amount })
  elseif order.otherwise ~= "nothing" then
    bus:send("Declined", order.account, true, nil, { amount = order.amount })
    if order.otherwise == "refuse" then return (account.name .. " has " .. account.balance):match("^ ?(.*)") end
  end
  if order["end"] then ends[order["end"]]() end
end

bus:add_event_listener("Ordered", function(_, _, _, order)
  say({ handles = order.amount })
  carry_out(order)
end)

bus:add_event_listener("Echo", function(_, key, _, data) bus:send("Echoed", key, true, nil, data) end)

bus:add_event_listener("Told", function(_, key, _, told)
  for _, it in ipairs(told.emit) do bus:send(it.type, it.key, true, nil, it.size and { string.rep("x", it.size) } or it.data or {}) end
  for _, call in ipairs(told.calls) do
    local to = call.to or "mail"
    call.to, call.answer = nil, "Answered"
    bus:call(to, key, call)
  end
  for _, timer in ipairs(told.timers or {}) do
    if timer.cancel then
      bus:cancel(key, timer.cancel)
    else
      bus:schedule(timer.type, key, timer.data, { name = timer.name, after = timer.after, at = timer.at and timer.at // 1000000 })
    end
  end
end)

bus:add_event_listener("Answered", function(_, key, _, outcome)
  bus:send("Heard", key, true, nil, { status = outcome.status, body = outcome.body, effect = bus:effect(outcome) })
end)

bus:add_route("/state/{key}", GET, function(_, _, args) return HTTP_OK, guarded(args.key) end)

bus:add_route("/total/{count}", GET, function(_, _, args) return HTTP_OK, { total = total_of(tonumber(args.count)) } end)

bus:add_route("/decide", POST, function(_, _, _, order)
  local refusal = carry_out(order)
  return refusal and HTTP_CONFLICT or HTTP_OK, { error = refusal }
end)

if settings.outside then
  local options = { key_lifetime = settings.key_lifetime, key_header = settings.key_header, response_headers = settings.response_headers }
  if settings.hold == false then options.hold_unauthorized = false end
  bus:outside("mail", options)
end

for _, version in ipairs(settings.versions or {}) do
  bus:add_event_listener(version, function(_, key) bus:call("mail", key, { path = "/placed", answer = "Answered" }) end)
end

if settings.personal then bus:personal("Signed", { "name" }, "user") end

if settings.timer then
  bus:every(settings.timer, "sweep", function()
    if guarded("stopped").balance > 0 then error("the clock is stopped") end
    bus:send("Ticked", "clock", true, nil, {})
    if settings.outside then bus:call("mail", "clock", { path = "/swept", answer = "Answered" }) end
  end)
end

local function form(data)
  if data.pounds then data.amount = (data.amount or 0) + data.pounds * 100 end
  if not data.amount then return nil, "`amount` is missing" end
  return data
end
if settings.forms then
  bus:add_form("Deposited", form)
  bus:add_form("Ordered", form)
end
