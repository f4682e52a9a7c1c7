-- The state of a title, with its copies and holds. Between the events of a commit, a copy may be `in_hand`.
local c = require("common")

local M = {}
local on = {}

local OPEN = c.set({ "queued", "suspended", "in_transit", "ready" })

function M.is_open(hold) return OPEN[hold.status] or false end

-- Rule 4.
function M.fits(copy_id, hold) return hold.names == nil or hold.names == copy_id end

function M.can_be_served(title, hold)
  for id, copy in pairs(title.copies) do
    if copy.status ~= "withdrawn" and M.fits(id, hold) then return true end
  end
  return false
end

function M.open_hold_of(title, patron)
  for id, hold in pairs(title.holds) do
    if hold.patron == patron and M.is_open(hold) then return id, hold end
  end
end

-- Rule 7.
function M.queue(title)
  local queue = {}
  for id, hold in pairs(title.holds) do
    if hold.status == "queued" then queue[#queue + 1] = id end
  end
  table.sort(queue, function(a, b) return title.holds[a].rank < title.holds[b].rank end)
  return queue
end

-- Rule 5.
function M.first_hold_for(title, copy_id)
  for _, id in ipairs(M.queue(title)) do
    if M.fits(copy_id, title.holds[id]) then return id end
  end
end

-- Rule 6.
function M.best_copy_for(title, hold)
  local best, best_rank
  for id, copy in pairs(title.copies) do
    local rank = copy.rank + (copy.branch == hold.pickup and 0 or title.count)
    if copy.status == "shelved" and M.fits(id, hold) and (not best or rank < best_rank) then best, best_rank = id, rank end
  end
  return best
end

-- What a commit must not leave behind: rules 5, 6, 10 and 11.
function M.unfinished(title)
  if title.fulfilling then return "a commit lends a copy, and does not fulfil the patron's hold" end
  for _, copy in pairs(title.copies or {}) do
    if copy.status == "in_hand" then return "a commit does not route a copy in hand" end
  end
  for _, hold in pairs(title.holds or {}) do
    if hold.status == "queued" and M.best_copy_for(title, hold) then return "a shelved copy fits a queued hold" end
    if M.is_open(hold) and not M.can_be_served(title, hold) then return "only withdrawn copies fit an open hold" end
    if hold.copy and title.copies[hold.copy].status == "missing" then return "a hold keeps its missing copy" end
  end
end

local function expect_status(thing, event, what, ...)
  assert(thing, event.type .. " of an unknown " .. what)
  assert(c.set({ ... })[thing.status], event.type .. " of a " .. what .. " that is " .. thing.status)
  return thing
end

local function copy_of(title, event, ...) return expect_status(title.copies[event.data.copy], event, "copy", ...) end

local function hold_of(title, event, ...)
  local hold = expect_status(title.holds[event.data.hold], event, "hold", ...)
  c.has(event, { patron = hold.patron })
  return hold
end

local function open_hold(title, event) return hold_of(title, event, "queued", "suspended", "in_transit", "ready") end

local function next_rank(title)
  title.count = title.count + 1
  return title.count
end

local function take_in_hand(copy, branch) copy.status, copy.branch, copy.to = "in_hand", branch, nil end

function on.TermsChanged(title, event)
  local data = event.data
  title.terms = { loan_days = data.loan_days, renewals = data.renewals, daily_fine = data.daily_fine, price = data.price }
end

function on.TitleAdded(title, event)
  title.copies, title.holds, title.count = {}, {}, 0
  on.TermsChanged(title, event)
end

-- Copies --------------------------------------------------------------------------------------------------------------

function on.CopyAdded(title, event)
  assert(not title.copies[event.data.copy], "two copies have one id")
  local branch = event.data.branch
  title.copies[event.data.copy] = { status = "in_hand", home = branch, branch = branch, rank = next_rank(title) }
end

function on.TransitEnded(title, event) take_in_hand(copy_of(title, event, "in_transit"), event.data.branch) end
function on.CopyRestored(title, event) take_in_hand(copy_of(title, event, "missing", "repair"), event.data.branch) end

function on.CopyCheckedIn(title, event)
  local copy = copy_of(title, event, "on_loan", "lost")
  c.has(event, { loan = copy.loan })
  copy.loan, copy.borrower = nil, nil
  take_in_hand(copy, event.data.branch)
end

function on.CopyRehomed(title, event)
  local copy = copy_of(title, event, "shelved")
  copy.status, copy.home = "in_hand", event.data.home
end

function on.CopyShelved(title, event) copy_of(title, event, "in_hand").status = "shelved" end
function on.CopySentToRepair(title, event) copy_of(title, event, "in_hand").status = "repair" end
function on.CopyLost(title, event) copy_of(title, event, "on_loan").status = "lost" end
function on.CopyWithdrawn(title, event) copy_of(title, event, "shelved", "missing", "repair").status = "withdrawn" end
function on.LendingRefused() end

function on.TransitStarted(title, event)
  local copy = copy_of(title, event, "in_hand")
  copy.status, copy.to = "in_transit", event.data.to
  if copy.hold then title.holds[copy.hold].status = "in_transit" end
end

function on.CopyMissing(title, event)
  local copy = copy_of(title, event, "shelved", "reserved", "in_transit")
  copy.status, copy.to, copy.hold = "missing", nil, nil
end

-- Rule 11.
function on.CopyLent(title, event)
  local data, copy = event.data, copy_of(title, event, "shelved", "reserved")
  copy.status, copy.loan, copy.borrower, copy.hold = "on_loan", data.loan, data.patron, nil
  local id, hold = M.open_hold_of(title, data.patron)
  if hold and M.fits(data.copy, hold) then title.fulfilling = { hold = id, loan = data.loan } end
end

-- Holds ---------------------------------------------------------------------------------------------------------------

function on.HoldPlaced(title, event)
  local data = event.data
  assert(not title.holds[data.hold], "two holds have one id")
  title.holds[data.hold] =
    { status = "queued", patron = data.patron, pickup = data.pickup, names = data.copy, rank = next_rank(title), round = 0 }
end

function on.HoldAssigned(title, event)
  local hold, copy = hold_of(title, event, "queued"), copy_of(title, event, "in_hand", "shelved")
  hold.status, hold.copy = "in_transit", event.data.copy
  copy.status, copy.hold = "in_hand", event.data.hold
end

function on.HoldReady(title, event)
  local hold = hold_of(title, event, "in_transit")
  hold.status, hold.deadline, hold.round = "ready", event.data.deadline, hold.round + 1
  copy_of(title, event, "in_hand").status = "reserved"
end

function on.HoldExtended(title, event)
  local hold = hold_of(title, event, "ready")
  hold.deadline, hold.extended = event.data.deadline, true
end

function on.HoldSuspended(title, event)
  local hold = hold_of(title, event, "queued")
  hold.status, hold.resumes = "suspended", event.data.resumes
end

function on.HoldResumed(title, event) hold_of(title, event, "suspended").status = "queued" end
function on.HoldPrioritized(title, event) hold_of(title, event, "queued", "suspended").rank = -next_rank(title) end

function on.HoldRequeued(title, event)
  local hold = hold_of(title, event, "in_transit", "ready")
  c.has(event, { copy = hold.copy })
  copy_of(title, event, "missing")
  hold.status, hold.copy, hold.deadline = "queued", nil, nil
end

-- Rule 9.
function on.PickupChanged(title, event)
  local hold = open_hold(title, event)
  hold.pickup = event.data.pickup
  if hold.status == "ready" then
    hold.status, hold.deadline = "in_transit", nil
    title.copies[hold.copy].status = "in_hand"
  end
end

-- Rule 10.
local function end_hold(title, hold, status)
  local copy = hold.copy and title.copies[hold.copy]
  hold.status, hold.copy, hold.deadline = status, nil, nil
  if not copy then return end
  copy.hold = nil
  if copy.status == "reserved" then copy.status = "in_hand" end
end

function on.HoldFulfilled(title, event)
  local expected = title.fulfilling
  title.fulfilling = nil
  end_hold(title, open_hold(title, event), "fulfilled")
  c.has(event, assert(expected, "a hold is fulfilled, and no copy that fits it was just lent to its patron"))
end

function on.HoldCancelled(title, event) end_hold(title, open_hold(title, event), "cancelled") end
function on.HoldExpired(title, event) end_hold(title, hold_of(title, event, "ready"), "expired") end

M.on = c.in_whole_commits(on, M.unfinished, function(event)
  return event.type == "HoldRequeued" or event.type == "HoldCancelled" and event.data.reason == "no_copies"
end)
M.on.PickupDue, M.on.ResumeDue = c.timer_fired, c.timer_fired

return M
