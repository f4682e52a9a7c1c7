-- Branches, titles, copies and holds: rules 1 and 4 to 11.
local c = require("common")
local model = require("title_model")
local patrons = require("patron_rules")

local M = { on = {}, events = {}, routes = {} }

for name, fold in pairs(model.on) do M.on[name] = fold end

function M.on.BranchOpened(branch, event) branch.closed_on = event.data.closed_on end
M.on.CalendarChanged = M.on.BranchOpened

-- Rules 7 and 8: timers end these two statuses.
function M.at_rest(title)
  assert(not model.unfinished(title), model.unfinished(title))
  for id, hold in pairs(title.holds) do
    assert(hold.status ~= "ready" and hold.status ~= "suspended", id .. " stays " .. hold.status)
  end
end

-- Folds the hold shelves and vans of all titles into one state.
function M.track_place(places, event)
  local data = event.data
  if event.type == "HoldReady" then
    places[data.copy] = { list = "hold_shelf", branch = data.branch }
  elseif event.type == "TransitStarted" then
    places[data.copy] = { list = "incoming", branch = data.to }
  else
    places[data.copy] = nil
  end
end

M.MOVES = c.set({ "HoldReady", "TransitStarted", "CopyShelved", "CopyLent", "CopyMissing" })

-- What the catalog decides --------------------------------------------------------------------------------------------

local function title_event(name, rule)
  M.events[name] = function(states, event)
    local title = states:get(event.key)
    local copy, hold = title.copies[event.data.copy or ""], title.holds[event.data.hold or ""]
    rule(event, title, copy, hold, states)
  end
end

-- Rules 5 and 6.
title_event("HoldAssigned", function(event, title, copy, hold)
  assert(not copy.hold, "a copy gets a second hold")
  if copy.status == "shelved" then
    c.same(event.data.copy, model.best_copy_for(title, hold), "the copy that the hold gets")
  else
    c.same(event.data.hold, model.first_hold_for(title, event.data.copy), "the hold that the copy gets")
  end
end)

-- Rule 5: where a copy in hand belongs.
local function destination(title, copy, event)
  if copy.hold then return title.holds[copy.hold].pickup end
  assert(not model.first_hold_for(title, event.data.copy), "a copy goes home although it fits a queued hold")
  return copy.home
end

title_event("CopyShelved", function(event, title, copy)
  assert(not copy.hold, "a copy with a hold is shelved")
  c.same(copy.branch, destination(title, copy, event), "the branch of a shelved copy")
  c.has(event, { branch = copy.branch })
end)

title_event("TransitStarted", function(event, title, copy)
  c.has(event, { from = copy.branch, to = destination(title, copy, event) })
  c.same(event.data.hold, copy.hold, "the hold of a travelling copy")
  assert(event.data.to ~= copy.branch, "a copy travels to where it is")
end)

-- Rule 8.
title_event("HoldReady", function(event, _, copy, hold, states)
  c.same(copy.branch, hold.pickup, "the branch of a reserved copy")
  c.has(event, { copy = hold.copy, branch = hold.pickup, round = hold.round + 1, day = c.day_of(event),
    deadline = c.open(states, hold.pickup, event.data.day + 3) })
end)

title_event("HoldExpired", function(event, title, _, hold)
  c.same(hold.status, "ready", "the status of a hold that expires")
  c.has(event, { deadline = hold.deadline })
  c.not_before(hold.deadline + 1, title, event)
end)

-- Rule 7.
title_event("HoldResumed", function(event, title, _, hold)
  c.has(event, { automatic = not c.is_requested(event) })
  if event.data.automatic and hold.resumes then c.not_before(hold.resumes, title, event) end
end)

-- Rule 10.
title_event("HoldCancelled", function(event, title, _, hold, states)
  if event.data.reason == "no_copies" then
    assert(not model.can_be_served(title, hold), "a hold is cancelled although a copy fits it")
  elseif event.data.reason == "closed" then
    assert(states:get("patron-" .. hold.patron).closed, "a hold is cancelled although its patron is not closed")
  else
    c.only_on_request(event)
  end
end)

-- Rule 11.
local function may_lend(title, copy, patron)
  return copy.status == "shelved" or copy.status == "reserved" and title.holds[copy.hold].patron == patron
end

title_event("CopyLent", function(event, title, copy, _, states)
  local loan = assert(states:get("loan-" .. event.data.loan), "a copy is lent without a loan")
  c.has(event, { patron = loan.patron, title = loan.title, copy = loan.copy, branch = copy.branch })
  assert(may_lend(title, copy, loan.patron), "a copy is lent that is " .. copy.status .. ", and not for this patron")
end)

title_event("LendingRefused", function(event, title, copy, _, states)
  local loan = assert(states:get("loan-" .. event.data.loan), "a copy is refused without a loan")
  c.has(event, { copy = loan.copy, status = copy.status })
  assert(not may_lend(title, copy, loan.patron), "a copy is refused that could be lent")
end)

-- The day at whose beginning a timer of a hold is to fire: rules 7 and 8.
function M.day_of_timer(title, timer)
  local hold = title.holds[timer.data.hold]
  if timer.type == "ResumeDue" then return hold.resumes end
  return hold.deadline and hold.deadline + 1
end

-- Branches and titles -------------------------------------------------------------------------------------------------

local function is_calendar(body) return body.closed_on == nil or c.is_between(body.closed_on, 0, 6) end

local function emits_calendar(request, event_type, id, status)
  local event = request:emits(event_type, "branch-" .. id, { branch = id })
  c.same(event.data.closed_on, request.body.closed_on, "closed_on")
  c.succeeds(request, status)
end

M.routes["POST /branches/{branch}"] = function(states, request, id)
  c.valid(request, c.is_name(id) and is_calendar(request.body))
  c.conflict_if(request, states:get("branch-" .. id), "exists")
  emits_calendar(request, "BranchOpened", id, 201)
end

M.routes["PUT /branches/{branch}/calendar"] = function(states, request, id)
  c.find(states, request, "branch", id)
  c.valid(request, is_calendar(request.body))
  emits_calendar(request, "CalendarChanged", id, 200)
end

M.routes["GET /branches/{branch}"] = function(states, request, id)
  c.shows(request, c.find(states, request, "branch", id), { "closed_on" })
  local lists = { hold_shelf = {}, incoming = {} }
  for copy, place in pairs(states:get("places") or {}) do
    if place.branch == id then lists[place.list][copy] = true end
  end
  for name, copies in pairs(lists) do c.same_members(request.response[name], copies, name) end
end

local function needs_terms(request)
  local body = request.body
  c.valid(request, c.is_between(body.loan_days, 1, 28) and c.is_between(body.renewals, 0, 3)
    and c.is_money(body.daily_fine) and c.is_money(body.price))
  return { loan_days = body.loan_days, renewals = body.renewals, daily_fine = body.daily_fine, price = body.price }
end

M.routes["POST /titles/{title}"] = function(states, request, id)
  c.valid(request, c.is_name(id))
  local terms = needs_terms(request)
  c.conflict_if(request, states:get("title-" .. id), "exists")
  request:emits("TitleAdded", "title-" .. id, terms)
  c.succeeds(request, 201)
end

M.routes["PUT /titles/{title}/terms"] = function(states, request, id)
  c.find(states, request, "title", id)
  request:emits("TermsChanged", "title-" .. id, needs_terms(request))
  c.succeeds(request, 200)
end

M.routes["GET /titles/{title}"] = function(states, request, id)
  local title, available = c.find(states, request, "title", id), 0
  for _, copy in pairs(title.copies) do
    if copy.status == "shelved" then available = available + 1 end
  end
  c.shows(request, title.terms)
  c.shows(request, { available = available, queue = model.queue(title) })
end

-- Copies --------------------------------------------------------------------------------------------------------------

local function needs_branch(states, request, name)
  c.valid(request, type(name) == "string")
  c.find(states, request, "branch", name)
  return name
end

M.routes["POST /titles/{title}/copies"] = function(states, request, id)
  c.find(states, request, "title", id)
  local added = request:emits("CopyAdded", "title-" .. id, { branch = needs_branch(states, request, request.body.branch) })
  request:shows({ id = added.data.copy })
  c.succeeds(request, 201)
end

-- A route of a copy or a hold. Its rule gets the thing with its `id` and `key`.
local function part_route(list, what)
  return function(method, suffix, rule)
    M.routes[method .. " /titles/{title}/" .. list .. "/{" .. what .. "}" .. suffix] = function(states, request, name, id)
      local title = c.find(states, request, "title", name)
      local thing = c.known(request, title[list][id], what)
      thing.id, thing.key, thing.title = id, "title-" .. name, name
      rule(request, thing, title, states)
    end
  end
end

local copy_route, hold_route = part_route("copies", "copy"), part_route("holds", "hold")

copy_route("GET", "", function(request, copy)
  c.shows(request, { status = copy.status, home = copy.home, branch = copy.branch, to = copy.to, hold = copy.hold,
    loan = copy.loan }, { "to", "hold", "loan" })
end)

copy_route("POST", "/transfer", function(request, copy, _, states)
  local home = needs_branch(states, request, request.body.branch)
  c.needs_status(request, copy, "shelved")
  c.conflict_if(request, home == copy.home, "unchanged")
  request:emits("CopyRehomed", copy.key, { copy = copy.id, home = home })
  c.succeeds(request, 200)
end)

copy_route("POST", "/receive", function(request, copy, _, states)
  local branch = needs_branch(states, request, request.body.branch)
  c.needs_status(request, copy, "in_transit")
  request:emits("TransitEnded", copy.key, { copy = copy.id, branch = branch })
  c.succeeds(request, 200)
end)

copy_route("POST", "/missing", function(request, copy)
  c.needs_status(request, copy, "shelved", "reserved", "in_transit")
  request:emits("CopyMissing", copy.key, { copy = copy.id })
  if copy.hold then request:emits("HoldRequeued", copy.key, { hold = copy.hold, copy = copy.id }) end
  c.succeeds(request, 200, copy.hold and 2 or 1)
end)

copy_route("POST", "/restore", function(request, copy, _, states)
  local branch = needs_branch(states, request, request.body.branch)
  c.needs_status(request, copy, "missing", "repair")
  request:emits("CopyRestored", copy.key, { copy = copy.id, branch = branch })
  c.succeeds(request, 200)
end)

copy_route("POST", "/withdraw", function(request, copy, title)
  c.needs_status(request, copy, "shelved", "missing", "repair")
  request:emits("CopyWithdrawn", copy.key, { copy = copy.id })
  copy.status = "withdrawn"
  local count = 1
  for id, hold in pairs(title.holds) do
    if model.is_open(hold) and not model.can_be_served(title, hold) then -- rule 10
      request:emits("HoldCancelled", copy.key, { hold = id, reason = "no_copies" })
      request:emits("QuotaFreed", "quota-" .. hold.patron, { kind = "hold", id = id })
      count = count + 2
    end
  end
  c.succeeds(request, 200, count)
end)

-- Holds ---------------------------------------------------------------------------------------------------------------

local function has_on_loan(title, patron)
  for _, copy in pairs(title.copies) do
    if copy.status == "on_loan" and copy.borrower == patron then return true end
  end
  return false
end

M.routes["POST /titles/{title}/holds"] = function(states, request, id)
  local body, title = request.body, c.find(states, request, "title", id)
  c.valid(request, type(body.patron) == "string")
  needs_branch(states, request, body.pickup)
  local patron = c.find(states, request, "patron", body.patron)
  if body.copy then c.known(request, title.copies[body.copy], "copy") end
  patrons.needs_standing(states, request, body.patron, patron)
  c.conflict_if(request, model.open_hold_of(title, body.patron), "duplicate") -- rule 7
  c.conflict_if(request, has_on_loan(title, body.patron), "on_loan")
  c.conflict_if(request, not model.can_be_served(title, { names = body.copy }), "no_copies")
  patrons.needs_quota(states, request, body.patron, patron, "hold")
  local placed = request:emits("HoldPlaced", "title-" .. id,
    { patron = body.patron, pickup = body.pickup, day = c.day_of(request) })
  c.same(placed.data.copy, body.copy, "the copy that the hold names")
  request:emits("QuotaTaken", "quota-" .. body.patron, { kind = "hold", id = placed.data.hold, title = id })
  request:shows({ id = placed.data.hold })
  c.succeeds(request, 201, 2)
end

hold_route("GET", "", function(request, hold, title)
  local fields = { status = hold.status, patron = hold.patron, pickup = hold.pickup, copy = hold.copy, deadline = hold.deadline }
  for position, id in ipairs(model.queue(title)) do
    if id == hold.id then fields.position = position end
  end
  c.shows(request, fields, { "position", "copy", "deadline" })
end)

hold_route("POST", "/cancel", function(request, hold)
  c.conflict_if(request, not model.is_open(hold), "status")
  request:emits("HoldCancelled", hold.key, { hold = hold.id, reason = "patron" })
  request:emits("QuotaFreed", "quota-" .. hold.patron, { kind = "hold", id = hold.id, title = hold.title })
  c.succeeds(request, 200, 2)
end)

hold_route("POST", "/suspend", function(request, hold)
  c.valid(request, c.is_between(request.body.days, 1, 30))
  c.needs_status(request, hold, "queued")
  local day = c.day_of(request)
  request:emits("HoldSuspended", hold.key, { hold = hold.id, day = day, resumes = day + request.body.days })
  c.succeeds(request, 200)
end)

hold_route("POST", "/resume", function(request, hold)
  c.needs_status(request, hold, "suspended")
  request:emits("HoldResumed", hold.key, { hold = hold.id, automatic = false })
  c.succeeds(request, 200)
end)

hold_route("POST", "/prioritize", function(request, hold)
  c.needs_status(request, hold, "queued", "suspended")
  request:emits("HoldPrioritized", hold.key, { hold = hold.id })
  c.succeeds(request, 200)
end)

hold_route("PUT", "/pickup", function(request, hold, _, states)
  local pickup = needs_branch(states, request, request.body.branch)
  c.conflict_if(request, not model.is_open(hold), "status")
  c.conflict_if(request, pickup == hold.pickup, "unchanged")
  request:emits("PickupChanged", hold.key, { hold = hold.id, pickup = pickup })
  c.succeeds(request, 200)
end)

hold_route("POST", "/extend", function(request, hold, _, states)
  c.needs_status(request, hold, "ready")
  c.conflict_if(request, hold.extended, "extended")
  c.find(states, request, "branch", hold.pickup)
  local deadline = c.open(states, hold.pickup, hold.deadline + 3) -- rule 8
  request:emits("HoldExtended", hold.key, { hold = hold.id, deadline = deadline })
  request:shows({ deadline = deadline })
  c.succeeds(request, 200)
end)

return M
