local KINDS = { LoanDueSoon = "due_soon", LoanOverdue = "overdue", HoldReady = "hold_ready" }

local function caused(s) s.owed = s.owed + 1 end

local function made(s, e)
  if not s.notices[e.data.notice] then s.owed = s.owed - 1 end
  s.notices[e.data.notice] = true
end

bus:invariant("truth_8", {
  by = function(e)
    if KINDS[e.type] then return KINDS[e.type] .. "/" .. (e.data.loan or e.data.hold) end
    return e.data.kind .. "/" .. e.data.subject
  end,
  start = { owed = 0, notices = {} },
  on = { LoanDueSoon = caused, LoanOverdue = caused, HoldReady = caused, NoticeQueued = made, NoticeSkipped = made },
  at_rest = function(s) assert(s.owed <= 0, "lacks a notice") end,
})
