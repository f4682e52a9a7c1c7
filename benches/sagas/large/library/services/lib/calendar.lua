-- Days, and the branches that are closed on some of them.
local store = require "lib.store"
local calendar = {}

local DAY = 86400

local function keep_closing_day(branch, e) branch.closed_on = e.closed_on end
calendar.Branch = store.define("branch", "branch", store.empty, { BranchOpened = keep_closing_day, CalendarChanged = keep_closing_day })

function calendar.today() return os.time() // DAY end

function calendar.start_of(day) return day * DAY end

function calendar.open_day(branch, day)
  if day % 7 == calendar.Branch.find(branch).closed_on then return day + 1 end
  return day
end

return calendar
