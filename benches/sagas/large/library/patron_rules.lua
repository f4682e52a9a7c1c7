-- Patrons and their quota: rules 2 and 3.
local c = require("common")
local accounts = require("account_rules")

local M = { on = {}, events = {}, routes = {} }

local QUOTA = { adult = { loan = 3, hold = 2 }, child = { loan = 2, hold = 1 } }

local function counted(states, id, kind) return (states:get("quota-" .. id) or {})[kind] or {} end

-- Rule 2: the first word against this patron, if any.
function M.bad_standing(states, id, patron, day)
  if patron.closed then return "closed" end
  if patron.blocked then return "blocked" end
  if day > patron.expires then return "expired" end
  if accounts.balance_of(states, id) > 1000 then return "fines" end
end

function M.needs_standing(states, request, id, patron)
  local word = M.bad_standing(states, id, patron, c.day_of(request))
  c.conflict_if(request, word, word or "standing")
end

-- Rule 3.
function M.needs_quota(states, request, id, patron, kind)
  c.conflict_if(request, #c.sorted_keys(counted(states, id, kind)) >= QUOTA[patron.category][kind], "quota")
end

function M.on.PatronRegistered(patron, event)
  patron.category, patron.email, patron.expires = event.data.category, event.data.email, event.data.expires
  patron.reminders, patron.flagged, patron.blocked, patron.closed = true, false, false, false
end

function M.on.MembershipRenewed(patron, event) patron.expires = event.data.expires end
function M.on.EmailChanged(patron, event) patron.email, patron.flagged = event.data.email, false end
function M.on.EmailFlagged(patron) patron.flagged = true end
function M.on.RemindersChanged(patron, event) patron.reminders = event.data.wanted end
function M.on.PatronBlocked(patron) patron.blocked = true end
function M.on.PatronUnblocked(patron) patron.blocked = false end
function M.on.PatronClosed(patron) patron.closed = true end

function M.on.QuotaTaken(quota, event)
  quota[event.data.kind] = quota[event.data.kind] or {}
  quota[event.data.kind][event.data.id] = true
end

function M.on.QuotaFreed(quota, event)
  assert(quota[event.data.kind], "quota is freed that was never taken")[event.data.id] = nil
end

M.routes["POST /patrons/{patron}"] = function(states, request, id)
  local body, day = request.body, c.day_of(request)
  c.valid(request, c.is_name(id) and QUOTA[body.category] and c.is_text(body.email) and c.is_between(body.days, 1, 730))
  c.conflict_if(request, states:get("patron-" .. id), "exists")
  request:emits("PatronRegistered", "patron-" .. id,
    { patron = id, category = body.category, email = body.email, day = day, expires = day + body.days })
  request:shows({ expires = day + body.days })
  c.succeeds(request, 201)
end

-- A route for patrons who are not closed. `decide` returns the type of its one event, and the fields.
local function member_route(route, decide)
  M.routes[route] = function(states, request, id)
    local patron = c.find(states, request, "patron", id)
    c.conflict_if(request, patron.closed, "status")
    local event_type, fields = decide(request, patron, states, id)
    request:emits(event_type, "patron-" .. id, fields or { patron = id })
    c.succeeds(request, 200)
  end
end

member_route("POST /patrons/{patron}/renew", function(request, patron)
  c.valid(request, c.is_between(request.body.days, 1, 730))
  local expires = math.max(patron.expires, c.day_of(request)) + request.body.days
  request:shows({ expires = expires })
  return "MembershipRenewed", { day = c.day_of(request), expires = expires }
end)

member_route("PUT /patrons/{patron}/email", function(request)
  c.valid(request, c.is_text(request.body.email))
  return "EmailChanged", { email = request.body.email }
end)

member_route("PUT /patrons/{patron}/reminders", function(request)
  c.valid(request, type(request.body.wanted) == "boolean")
  return "RemindersChanged", { wanted = request.body.wanted }
end)

member_route("POST /patrons/{patron}/block", function(request, patron)
  c.conflict_if(request, patron.blocked, "status")
  return "PatronBlocked"
end)

member_route("POST /patrons/{patron}/unblock", function(request, patron)
  c.conflict_if(request, not patron.blocked, "status")
  return "PatronUnblocked"
end)

member_route("POST /patrons/{patron}/close", function(request, _, states, id)
  c.conflict_if(request, next(counted(states, id, "loan")), "loans")
  c.conflict_if(request, accounts.balance_of(states, id) > 0, "fines")
  return "PatronClosed"
end)

M.routes["GET /patrons/{patron}"] = function(states, request, id)
  c.shows(request, c.find(states, request, "patron", id))
  local quota = states:get("quota-" .. id) or {}
  c.same_members(request.response.loans, quota.loan or {}, "loans")
  c.same_members(request.response.holds, quota.hold or {}, "holds")
end

return M
