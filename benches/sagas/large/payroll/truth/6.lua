-- A read may be behind. It is not if it has the approval's pay, or is a final one.
bus:at_the_end("truth_6", function(events, responses)
  local revision, approvals = {}, {}
  for _, e in ipairs(events) do
    if e.type == "TimesheetSubmitted" then revision[e.data.timesheet] = e.data.revision end
    if e.type == "TimesheetApproved" then approvals[e.data.timesheet .. "/" .. revision[e.data.timesheet]] = e.data end
  end
  for _, r in ipairs(responses) do
    for id, sheet in pairs(r.status == 200 and r.path:find("^/employees/[^/]+/time$") and r.body.timesheets or {}) do
      local approval = sheet.status == "pending" and approvals[id .. "/" .. sheet.revision]
      if approval then
        assert(not (approval.difference ~= 0 and sheet.pay == approval.pay or r.at_the_end and approval.approver), r.path .. " shows approved overtime as pending")
      end
    end
  end
end)
