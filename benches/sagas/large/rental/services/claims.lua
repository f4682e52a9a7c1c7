-- Damage claims, and the insurer's part in them.
bus:register("claims")
bus:outside("insurer", { key_lifetime = 1e10 })
local app = require "lib.app"
local when, conflict = app.when, app.conflict
local Claim = app.stream("claim")

local EXCESS, TO_ASSESS, TO_RESPOND = 5000, 14 * app.DAY, 7 * app.DAY

Claim.project({ step = 0 }, {
  ClaimOpened = app.begins("open"),
  ClaimAssessed = function(c, e) c.status, c.amount, c.step = "assessed", e.amount, c.step + 1 end,
  ClaimDisputed = function(c) c.status, c.was_disputed, c.step = "open", true, c.step + 1 end,
  ClaimFiled = app.becomes("filed"),
  ClaimClosed = app.becomes("closed"),
})

local function close(c, reason, owed, insured)
  Claim.append(c.id, "ClaimClosed", { rental = c.rental, reason = reason, owed = owed, insured = insured or 0 })
  Claim.forget(c.id, "ClaimDue")
end

local file = Claim.operation("insurer", "/cases", "CaseAnswered", function(c, accepted)
  if c.status ~= "filed" then return end
  if not accepted then return close(c, "rejected", c.amount) end
  Claim.append(c.id, "CaseRegistered", { rental = c.rental })
end)

local function agree(c)
  if not c.cover or c.amount <= EXCESS then return close(c, "agreed", c.amount) end
  Claim.append(c.id, "ClaimFiled", { rental = c.rental, amount = c.amount - EXCESS })
  file({ reference = c.id, claim = c.id, amount = c.amount - EXCESS })
end

when("Returned", function(e)
  if not e.damaged then return end
  local id = app.id("k")
  Claim.append(id, "ClaimOpened", { rental = e.rental, customer = e.customer, cover = e.cover })
  Claim.remind(id, "ClaimDue", { after = TO_ASSESS }, { step = 0 })
end)

when("ClaimDue", function(e)
  local c = Claim.load(e.claim)
  if e.step ~= c.step then return end
  if c.status == "open" then close(c, "lapsed", 0) end
  if c.status == "assessed" then agree(c) end
end)

Claim.route(POST, "/claims/{claim}/assess", { amount = app.int(0, 1000000) }, function(c, body)
  if c.status ~= "open" then return conflict("status") end
  if c.was_disputed and body.amount > c.amount then return conflict("amount") end
  Claim.append(c.id, "ClaimAssessed", { rental = c.rental, amount = body.amount })
  Claim.remind(c.id, "ClaimDue", { after = TO_RESPOND }, { step = c.step + 1 })
  return 200
end)

Claim.route(POST, "/claims/{claim}/respond", { accept = function(value) return type(value) == "boolean" end }, function(c, body)
  if c.status ~= "assessed" then return conflict("status") end
  if body.accept then
    agree(c)
    return 200
  end
  if c.was_disputed then return conflict("disputed") end
  Claim.append(c.id, "ClaimDisputed", { rental = c.rental })
  Claim.remind(c.id, "ClaimDue", { after = TO_ASSESS }, { step = c.step + 1 })
  return 200
end)

local function is_decision(value) return value == "approved" or value == "rejected" end

Claim.route(POST, "/webhooks/insurer", { claim = app.name, decision = is_decision }, function(c, body)
  if c.status == "closed" then return 200 end
  if c.status ~= "filed" then return conflict("status") end
  local insured = body.decision == "approved" and c.amount - EXCESS or 0
  close(c, body.decision, c.amount - insured, insured)
  return 200
end)
