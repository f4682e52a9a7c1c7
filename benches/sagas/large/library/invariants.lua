-- What must hold in the library. The numbers of rules are those of API.md.
--
-- One fold keeps a state for each key, and judges each route and each decision of a handler against it.
-- `consequences.lua` adds what the services owe each other.
local c = require("common")
local accounts = require("account_rules")
local catalog = require("catalog_rules")
local loans = require("loan_rules")
local notices = require("notice_rules")
local patrons = require("patron_rules")
require("consequences")

local on, rules = {}, {}

for _, part in ipairs({ catalog, patrons, loans, accounts, notices }) do
  for name, fold in pairs(part.on) do
    on[name] = function(state, event, id)
      if id == "places" then catalog.track_place(state, event) else fold(state, event) end
    end
  end
  for name, rule in pairs(part.events) do rules[name] = rule end
  for route, rule in pairs(part.routes) do rules[route] = c.route(rule) end
end

local PART_OF = { title = catalog, loan = loans, account = accounts, mailbox = notices }

local function part_of(key) return PART_OF[key:match("^%a+")] end

-- Rules 7, 8 and 13: faults may delay any step, but its timer is not set for later than the beginning of its day.
rules["$TimerSet"] = function(states, event)
  local part, timer = part_of(event.key), event.data
  local day = part and part.day_of_timer and part.day_of_timer(states:get(event.key), timer)
  if not day then return end
  local seconds = timer.at and timer.at // 1000000 or event.time + timer.after_ms // 1000
  assert(seconds <= math.max(day * c.DAY, event.time), timer.type .. " is set for later than its day begins")
end

bus:invariant("library", {
  by = function(event) return catalog.MOVES[event.type] and { event.key, "places" } or event.key end,
  on = on,
  rules = rules,
  at_rest = function(state, id)
    local part = part_of(id)
    if part then part.at_rest(state) end
  end,
})
