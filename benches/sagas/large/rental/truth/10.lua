local function collected(s, e)
  local timer = s.timers[tostring(e.causation)]
  local is_right = not timer or s.overdue and timer == s.attempt
  s.overdue = false
  if e.type == "ChargeStarted" then s.attempt = e.data.attempt end
  assert(is_right, "a timer collects an invoice that was paid or retried since")
end

bus:invariant("truth_10", {
  start = { timers = {}, attempt = 0, overdue = false },
  on = {
    InvoiceOverdue = function(s) s.overdue = true end,
    RetryDue = function(s, e) s.timers[tostring(e.id)] = e.data.attempt end,
    ChargeStarted = collected,
    InvoicePaid = collected,
  },
})
