-- What a patron may do: their standing, and their quota of loans and holds.
local store = require "lib.store"
local privileges = {}

local TOLERATED_BALANCE = 1000
local QUOTAS = { adult = { loan = 3, hold = 2 }, child = { loan = 2, hold = 1 } }

local function lower(account, e) account.balance = account.balance - e.amount end
local Balance = store.define("account", "patron", function() return { balance = 0 } end, {
  FeeCharged = function(account, e) account.balance = account.balance + e.amount end,
  FeePaid = lower,
  FeeWaived = lower,
  FeeCancelled = function(account, e) account.balance = account.balance - e.dropped end,
})

local Quota = store.define("quota", "patron", function() return { loan = {}, hold = {} } end, {
  QuotaTaken = function(quota, e) quota[e.kind][e.id] = e.title end,
  QuotaFreed = function(quota, e) quota[e.kind][e.id] = nil end,
})

function privileges.balance(patron_id) return Balance.find_or_new(patron_id).balance end

-- Why the patron cannot borrow, renew or place a hold on that day, if there is a reason.
function privileges.objection(patron, day)
  if patron.closed then return "closed" end
  if patron.blocked then return "blocked" end
  if day > patron.expires then return "expired" end
  if privileges.balance(patron.id) > TOLERATED_BALANCE then return "fines" end
end

-- The title of each loan or hold that counts against the quota, by its id.
function privileges.counted(patron_id, kind) return Quota.find_or_new(patron_id)[kind] end

function privileges.has_room(patron, kind)
  local count = 0
  for _ in pairs(privileges.counted(patron.id, kind)) do count = count + 1 end
  return count < QUOTAS[patron.category][kind]
end

function privileges.take(patron_id, kind, id, title)
  Quota.record(Quota.find_or_new(patron_id), "QuotaTaken", { kind = kind, id = id, title = title })
end

function privileges.free(patron_id, kind, id, title)
  Quota.record(Quota.find_or_new(patron_id), "QuotaFreed", { kind = kind, id = id, title = title })
end

return privileges
