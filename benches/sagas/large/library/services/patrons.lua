-- Memberships, addresses and blocks.
bus:register("patrons")
local web, store, calendar = require "lib.web", require "lib.store", require "lib.calendar"
local Patron, privileges = require "lib.patron", require "lib.privileges"
local conflict = web.conflict

local DAYS = web.between(1, 730)

local function is_category(value) return value == "adult" or value == "child" end

local function member_route(method, path, checks, handler)
  web.route(method, "/patrons/{patron}" .. path, checks, function(args, body)
    local patron = Patron.find(args.patron)
    if not patron then return web.unknown("patron") end
    if patron.closed then return conflict("status") end
    return handler(patron, body)
  end)
end

web.route(POST, "/patrons/{patron}", { category = is_category, email = web.address, days = DAYS }, function(args, body)
  if not web.name(args.patron) then return web.invalid("patron") end
  if Patron.find(args.patron) then return conflict("exists") end
  local patron, day = Patron.new(args.patron), calendar.today()
  Patron.record(patron, "PatronRegistered", { category = body.category, email = body.email, day = day, expires = day + body.days })
  return HTTP_CREATED, { expires = patron.expires }
end)

member_route(POST, "/renew", { days = DAYS }, function(patron, body)
  local day = calendar.today()
  Patron.record(patron, "MembershipRenewed", { day = day, expires = math.max(patron.expires, day) + body.days })
  return HTTP_OK, { expires = patron.expires }
end)

member_route(PUT, "/email", { email = web.address }, function(patron, body)
  Patron.record(patron, "EmailChanged", { email = body.email })
  return HTTP_OK
end)

member_route(PUT, "/reminders", { wanted = web.boolean }, function(patron, body)
  Patron.record(patron, "RemindersChanged", { wanted = body.wanted })
  return HTTP_OK
end)

member_route(POST, "/block", {}, function(patron)
  if patron.blocked then return conflict("status") end
  Patron.record(patron, "PatronBlocked")
  return HTTP_OK
end)

member_route(POST, "/unblock", {}, function(patron)
  if not patron.blocked then return conflict("status") end
  Patron.record(patron, "PatronUnblocked")
  return HTTP_OK
end)

member_route(POST, "/close", {}, function(patron)
  if next(privileges.counted(patron.id, "loan")) then return conflict("loans") end
  if privileges.balance(patron.id) > 0 then return conflict("fines") end
  Patron.record(patron, "PatronClosed")
  return HTTP_OK
end)

local function counted_ids(patron, kind)
  local ids = json.list()
  for id in pairs(privileges.counted(patron.id, kind)) do table.insert(ids, id) end
  return ids
end

web.route(GET, "/patrons/{patron}", {}, function(args)
  local patron = Patron.find(args.patron)
  if not patron then return web.unknown("patron") end
  return HTTP_OK, {
    category = patron.category, email = patron.email, flagged = patron.flagged, reminders = patron.reminders, expires = patron.expires,
    blocked = patron.blocked, closed = patron.closed, loans = counted_ids(patron, "loan"), holds = counted_ids(patron, "hold"),
  }
end)

store.on("NoticeBounced", function(e)
  local patron = Patron.find(e.patron)
  if patron.email == e.email and not patron.flagged then Patron.record(patron, "EmailFlagged", { email = e.email }) end
end)
