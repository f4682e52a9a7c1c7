-- A title with its copies and holds. They share one key, so that no two decisions about them can cross.
local store = require "lib.store"

local function keep_terms(title, e)
  title.terms = { loan_days = e.loan_days, renewals = e.renewals, daily_fine = e.daily_fine, price = e.price }
end

local function next_rank(title)
  title.ranks = title.ranks + 1
  return title.ranks
end

local function copy_becomes(status)
  return function(title, e)
    local copy = title.copies[e.copy]
    copy.status, copy.branch, copy.to = status, e.branch or copy.branch, nil
  end
end

-- The hold gives up its copy, if it has one.
local function hold_becomes(status)
  return function(title, e)
    local hold = title.holds[e.hold]
    if hold.copy then title.copies[hold.copy].hold = nil end
    hold.status, hold.copy, hold.deadline = status, nil, nil
  end
end

local Title = store.define("title", "title", function() return { copies = {}, holds = {}, ranks = 0 } end, {
  TitleAdded = keep_terms,
  TermsChanged = keep_terms,

  CopyAdded = function(title, e)
    title.copies[e.copy] = { id = e.copy, rank = next_rank(title), status = "in_hand", home = e.branch, branch = e.branch }
  end,
  CopyRehomed = function(title, e) title.copies[e.copy].home = e.home end,
  TransitStarted = function(title, e)
    local copy, hold = title.copies[e.copy], e.hold and title.holds[e.hold]
    copy.status, copy.to = "in_transit", e.to
    if hold then hold.status, hold.deadline = "in_transit", nil end
  end,
  CopyLent = function(title, e)
    local copy = title.copies[e.copy]
    copy.status, copy.loan, copy.patron = "on_loan", e.loan, e.patron
  end,
  CopyCheckedIn = function(title, e)
    local copy = title.copies[e.copy]
    copy.status, copy.branch, copy.loan, copy.patron = "in_hand", e.branch, nil, nil
  end,
  TransitEnded = copy_becomes("in_hand"),
  CopyRestored = copy_becomes("in_hand"),
  CopyShelved = copy_becomes("shelved"),
  CopyLost = copy_becomes("lost"),
  CopySentToRepair = copy_becomes("repair"),
  CopyMissing = copy_becomes("missing"),
  CopyWithdrawn = copy_becomes("withdrawn"),

  HoldPlaced = function(title, e)
    title.holds[e.hold] = {
      id = e.hold, rank = next_rank(title), status = "queued", patron = e.patron, pickup = e.pickup, only = e.copy, round = 0, suspensions = 0,
    }
  end,
  HoldAssigned = function(title, e) title.holds[e.hold].copy, title.copies[e.copy].hold = e.copy, e.hold end,
  HoldReady = function(title, e)
    local hold = title.holds[e.hold]
    hold.status, hold.deadline, hold.round = "ready", e.deadline, e.round
    title.copies[e.copy].status = "reserved"
  end,
  HoldExtended = function(title, e)
    local hold = title.holds[e.hold]
    hold.deadline, hold.is_extended = e.deadline, true
  end,
  HoldSuspended = function(title, e)
    local hold = title.holds[e.hold]
    hold.status, hold.suspensions = "suspended", hold.suspensions + 1
  end,
  HoldPrioritized = function(title, e) title.holds[e.hold].rank = -next_rank(title) end,
  PickupChanged = function(title, e) title.holds[e.hold].pickup = e.pickup end,
  HoldResumed = hold_becomes("queued"),
  HoldRequeued = hold_becomes("queued"),
  HoldFulfilled = hold_becomes("fulfilled"),
  HoldCancelled = hold_becomes("cancelled"),
  HoldExpired = hold_becomes("expired"),
})

Title.OPEN = { queued = true, suspended = true, in_transit = true, ready = true }

function Title.fits(copy, hold) return hold.only == nil or hold.only == copy.id end

function Title.queue(title)
  return store.ranked(title.holds, function(hold) return hold.status == "queued" end)
end

function Title.shelved(title)
  return store.ranked(title.copies, function(copy) return copy.status == "shelved" end)
end

function Title.first_waiting_for(title, copy)
  for _, hold in ipairs(Title.queue(title)) do
    if Title.fits(copy, hold) then return hold end
  end
end

function Title.open_hold_of(title, patron_id)
  for _, hold in pairs(title.holds) do
    if hold.patron == patron_id and Title.OPEN[hold.status] then return hold end
  end
end

return Title
