bus:at_the_end("truth_5", function(events)
  local salary, first, last = {}, {}, {}
  for _, e in ipairs(events) do
    local d = e.data
    if e.type == "EmployeeHired" then salary[d.employee], first[d.employee] = d.salary, d.first_day end
    if e.type == "SalaryChanged" then salary[d.employee] = d.salary end
    if e.type == "EmployeeTerminated" then last[d.employee] = d.last_day end
    if e.type == "PayslipDrafted" and last[d.employee] then
      local days = math.min(last[d.employee], d.period * 20) - math.max(first[d.employee], d.period * 20 - 19) + 1
      assert(d.base == salary[d.employee] * math.max(days, 0) // 20, e.key .. " is paid beyond the last day")
    end
  end
end)
