-- Branches, titles, the whereabouts of each copy, and the holds that wait for them.
bus:register("catalog")
local web, store, calendar = require "lib.web", require "lib.store", require "lib.calendar"
local Title, Patron, privileges = require "lib.title", require "lib.patron", require "lib.privileges"
local Branch, on, conflict, unknown = calendar.Branch, store.on, web.conflict, web.unknown

local PICKUP_DAYS = 3
local CALENDAR = { closed_on = web.maybe(web.between(0, 6)) }
local TERMS = { loan_days = web.between(1, 28), renewals = web.between(0, 3), daily_fine = web.cents, price = web.cents }
local AT_BRANCH = { branch = web.name }

local function record_hold(title, hold, event_type, data)
  data = data or {}
  data.hold, data.patron = hold.id, hold.patron
  Title.record(title, event_type, data)
end

-- Routing and matching

local function await_pickup(title, hold)
  local timer = { hold = hold.id, round = hold.round, deadline = hold.deadline }
  Title.set_timer(title, hold.id, "PickupDue", calendar.start_of(hold.deadline + 1), timer)
end

local function send(title, copy, to)
  Title.record(title, "TransitStarted", { copy = copy.id, from = copy.branch, to = to, hold = copy.hold })
end

local function deliver(title, copy, hold)
  if copy.branch ~= hold.pickup then return send(title, copy, hold.pickup) end
  local day = calendar.today()
  local deadline = calendar.open_day(hold.pickup, day + PICKUP_DAYS)
  record_hold(title, hold, "HoldReady", { copy = copy.id, branch = copy.branch, day = day, deadline = deadline, round = hold.round + 1 })
  await_pickup(title, hold)
end

local function assign(title, copy, hold)
  record_hold(title, hold, "HoldAssigned", { copy = copy.id })
  deliver(title, copy, hold)
end

local function route(title, copy)
  if copy.hold then return deliver(title, copy, title.holds[copy.hold]) end
  local hold = Title.first_waiting_for(title, copy)
  if hold then return assign(title, copy, hold) end
  if copy.branch ~= copy.home then return send(title, copy, copy.home) end
  Title.record(title, "CopyShelved", { copy = copy.id, branch = copy.branch })
end

local function match(title, hold)
  local elsewhere
  for _, copy in ipairs(Title.shelved(title)) do
    if Title.fits(copy, hold) then
      if copy.branch == hold.pickup then return assign(title, copy, hold) end
      elsewhere = elsewhere or copy
    end
  end
  if elsewhere then assign(title, elsewhere, hold) end
end

local function end_hold(title, hold, event_type, data)
  local copy = hold.copy and title.copies[hold.copy]
  if hold.status == "ready" or hold.status == "suspended" then Title.cancel_timer(title, hold.id) end
  record_hold(title, hold, event_type, data)
  privileges.free(hold.patron, "hold", hold.id, title.id)
  if copy and copy.status == "reserved" then route(title, copy) end
end

local function can_be_filled(title, hold)
  for _, copy in pairs(title.copies) do
    if copy.status ~= "withdrawn" and Title.fits(copy, hold) then return true end
  end
  return false
end

-- Branches

web.route(POST, "/branches/{branch}", CALENDAR, function(args, body)
  if not web.name(args.branch) then return web.invalid("branch") end
  if Branch.find(args.branch) then return conflict("exists") end
  Branch.record(Branch.new(args.branch), "BranchOpened", { closed_on = body.closed_on })
  return HTTP_CREATED
end)

web.route(PUT, "/branches/{branch}/calendar", CALENDAR, function(args, body)
  local branch = Branch.find(args.branch)
  if not branch then return unknown("branch") end
  Branch.record(branch, "CalendarChanged", { closed_on = body.closed_on })
  return HTTP_OK
end)

web.route(GET, "/branches/{branch}", {}, function(args)
  local branch = Branch.find(args.branch)
  if not branch then return unknown("branch") end
  local hold_shelf, incoming = json.list(), json.list()
  for _, key in ipairs(redis:keys(Title.key("*"))) do
    for id, copy in pairs(redis:get(key).copies) do
      if copy.status == "reserved" and copy.branch == branch.id then table.insert(hold_shelf, id) end
      if copy.status == "in_transit" and copy.to == branch.id then table.insert(incoming, id) end
    end
  end
  return HTTP_OK, { closed_on = branch.closed_on, hold_shelf = hold_shelf, incoming = incoming }
end)

-- Titles

local function terms_of(source)
  return { loan_days = source.loan_days, renewals = source.renewals, daily_fine = source.daily_fine, price = source.price }
end

local function title_route(method, path, checks, handler)
  web.route(method, "/titles/{title}" .. path, checks, function(args, body)
    local title = Title.find(args.title)
    if not title then return unknown("title") end
    if checks.branch and not Branch.find(body.branch) then return unknown("branch") end
    return handler(title, body, args)
  end)
end

web.route(POST, "/titles/{title}", TERMS, function(args, body)
  if not web.name(args.title) then return web.invalid("title") end
  if Title.find(args.title) then return conflict("exists") end
  Title.record(Title.new(args.title), "TitleAdded", terms_of(body))
  return HTTP_CREATED
end)

title_route(PUT, "/terms", TERMS, function(title, body)
  Title.record(title, "TermsChanged", terms_of(body))
  return HTTP_OK
end)

title_route(GET, "", {}, function(title)
  local view = terms_of(title.terms)
  view.available, view.queue = #Title.shelved(title), json.list()
  for _, hold in ipairs(Title.queue(title)) do table.insert(view.queue, hold.id) end
  return HTTP_OK, view
end)

-- Copies

-- `statuses` are those in which the route applies. Without them, it always does.
local function copy_route(method, path, checks, statuses, handler)
  title_route(method, "/copies/{copy}" .. path, checks, function(title, body, args)
    local copy = title.copies[args.copy]
    if not copy then return unknown("copy") end
    if statuses and not statuses[copy.status] then return conflict("status") end
    return handler(title, copy, body)
  end)
end

title_route(POST, "/copies", AT_BRANCH, function(title, body)
  local id = web.new_id("c")
  Title.record(title, "CopyAdded", { copy = id, branch = body.branch })
  route(title, title.copies[id])
  return HTTP_CREATED, { id = id }
end)

copy_route(GET, "", {}, nil, function(_, copy)
  return HTTP_OK, { status = copy.status, home = copy.home, branch = copy.branch, to = copy.to, hold = copy.hold, loan = copy.loan }
end)

copy_route(POST, "/transfer", AT_BRANCH, { shelved = true }, function(title, copy, body)
  if body.branch == copy.home then return conflict("unchanged") end
  Title.record(title, "CopyRehomed", { copy = copy.id, home = body.branch })
  send(title, copy, copy.home)
  return HTTP_OK
end)

copy_route(POST, "/receive", AT_BRANCH, { in_transit = true }, function(title, copy, body)
  Title.record(title, "TransitEnded", { copy = copy.id, branch = body.branch })
  route(title, copy)
  return HTTP_OK
end)

copy_route(POST, "/missing", {}, { shelved = true, reserved = true, in_transit = true }, function(title, copy)
  local hold = copy.hold and title.holds[copy.hold]
  Title.record(title, "CopyMissing", { copy = copy.id })
  if hold then
    Title.cancel_timer(title, hold.id)
    record_hold(title, hold, "HoldRequeued", { copy = copy.id })
    match(title, hold)
  end
  return HTTP_OK
end)

copy_route(POST, "/restore", AT_BRANCH, { missing = true, repair = true }, function(title, copy, body)
  Title.record(title, "CopyRestored", { copy = copy.id, branch = body.branch })
  route(title, copy)
  return HTTP_OK
end)

copy_route(POST, "/withdraw", {}, { shelved = true, missing = true, repair = true }, function(title, copy)
  Title.record(title, "CopyWithdrawn", { copy = copy.id })
  for _, hold in ipairs(store.ranked(title.holds)) do
    if Title.OPEN[hold.status] and not can_be_filled(title, hold) then end_hold(title, hold, "HoldCancelled", { reason = "no_copies" }) end
  end
  return HTTP_OK
end)

-- Holds

local function hold_route(method, path, checks, statuses, handler)
  title_route(method, "/holds/{hold}" .. path, checks, function(title, body, args)
    local hold = title.holds[args.hold]
    if not hold then return unknown("hold") end
    if statuses and not statuses[hold.status] then return conflict("status") end
    return handler(title, hold, body)
  end)
end

local function has_on_loan(title, patron)
  for _, copy in pairs(title.copies) do
    if copy.status == "on_loan" and copy.patron == patron.id then return true end
  end
  return false
end

local function resume(title, hold, automatic)
  record_hold(title, hold, "HoldResumed", { automatic = automatic })
  match(title, hold)
end

title_route(POST, "/holds", { patron = web.name, pickup = web.name, copy = web.maybe(web.name) }, function(title, body)
  local patron, day = Patron.find(body.patron), calendar.today()
  if not patron then return unknown("patron") end
  if not Branch.find(body.pickup) then return unknown("branch") end
  if body.copy and not title.copies[body.copy] then return unknown("copy") end
  local objection = privileges.objection(patron, day)
  if objection then return conflict(objection) end
  if Title.open_hold_of(title, patron.id) then return conflict("duplicate") end
  if has_on_loan(title, patron) then return conflict("on_loan") end
  if not can_be_filled(title, { only = body.copy }) then return conflict("no_copies") end
  if not privileges.has_room(patron, "hold") then return conflict("quota") end

  local id = web.new_id("h")
  Title.record(title, "HoldPlaced", { hold = id, patron = patron.id, pickup = body.pickup, copy = body.copy, day = day })
  privileges.take(patron.id, "hold", id, title.id)
  match(title, title.holds[id])
  return HTTP_CREATED, { id = id }
end)

hold_route(GET, "", {}, nil, function(title, hold)
  local view = { status = hold.status, patron = hold.patron, pickup = hold.pickup, copy = hold.copy, deadline = hold.deadline }
  for position, queued in ipairs(Title.queue(title)) do
    if queued.id == hold.id then view.position = position end
  end
  return HTTP_OK, view
end)

hold_route(POST, "/cancel", {}, Title.OPEN, function(title, hold)
  end_hold(title, hold, "HoldCancelled", { reason = "patron" })
  return HTTP_OK
end)

hold_route(POST, "/suspend", { days = web.between(1, 30) }, { queued = true }, function(title, hold, body)
  local day = calendar.today()
  record_hold(title, hold, "HoldSuspended", { day = day, resumes = day + body.days })
  Title.set_timer(title, hold.id, "ResumeDue", calendar.start_of(day + body.days), { hold = hold.id, suspension = hold.suspensions })
  return HTTP_OK
end)

hold_route(POST, "/resume", {}, { suspended = true }, function(title, hold)
  Title.cancel_timer(title, hold.id)
  resume(title, hold, false)
  return HTTP_OK
end)

hold_route(POST, "/prioritize", {}, { queued = true, suspended = true }, function(title, hold)
  record_hold(title, hold, "HoldPrioritized")
  return HTTP_OK
end)

hold_route(PUT, "/pickup", AT_BRANCH, Title.OPEN, function(title, hold, body)
  if body.branch == hold.pickup then return conflict("unchanged") end
  record_hold(title, hold, "PickupChanged", { pickup = body.branch })
  if hold.status == "ready" then
    Title.cancel_timer(title, hold.id)
    send(title, title.copies[hold.copy], hold.pickup)
  end
  return HTTP_OK
end)

hold_route(POST, "/extend", {}, { ready = true }, function(title, hold)
  if hold.is_extended then return conflict("extended") end
  record_hold(title, hold, "HoldExtended", { deadline = calendar.open_day(hold.pickup, hold.deadline + PICKUP_DAYS) })
  await_pickup(title, hold)
  return HTTP_OK, { deadline = hold.deadline }
end)

on("PickupDue", function(e)
  local title = Title.find(e.title)
  local hold = title.holds[e.hold]
  if hold.status ~= "ready" or hold.round ~= e.round or hold.deadline ~= e.deadline then return end
  end_hold(title, hold, "HoldExpired", { deadline = e.deadline })
end)

on("ResumeDue", function(e)
  local title = Title.find(e.title)
  local hold = title.holds[e.hold]
  if hold.status == "suspended" and hold.suspensions == e.suspension then resume(title, hold, true) end
end)

on("PatronClosed", function(e)
  for hold_id, title_id in pairs(privileges.counted(e.patron, "hold")) do
    local title = Title.find(title_id)
    local hold = title.holds[hold_id]
    if Title.OPEN[hold.status] then end_hold(title, hold, "HoldCancelled", { reason = "closed" }) end
  end
end)

-- Copies on loan

on("LoanRequested", function(e)
  local title = Title.find(e.title)
  local copy, hold = title.copies[e.copy], Title.open_hold_of(title, e.patron)
  local is_theirs = copy.status == "reserved" and hold ~= nil and hold.id == copy.hold
  if copy.status ~= "shelved" and not is_theirs then
    return Title.record(title, "LendingRefused", { copy = copy.id, loan = e.loan, status = copy.status })
  end
  Title.record(title, "CopyLent", { copy = copy.id, branch = copy.branch, loan = e.loan, patron = e.patron })
  if hold and Title.fits(copy, hold) then end_hold(title, hold, "HoldFulfilled", { loan = e.loan }) end
end)

on("LoanLost", function(e)
  Title.record(Title.find(e.title), "CopyLost", { copy = e.copy, loan = e.loan })
end)

on("LoanReturned", function(e)
  local title = Title.find(e.title)
  Title.record(title, "CopyCheckedIn", { copy = e.copy, branch = e.branch, loan = e.loan })
  if e.damaged then return Title.record(title, "CopySentToRepair", { copy = e.copy, loan = e.loan }) end
  route(title, title.copies[e.copy])
end)
