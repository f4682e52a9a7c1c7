-- Once two payslips have recovered from one advance, the debt must still be right wherever it shows.
local ledgers, cleared = {}, {}
bus:invariant("truth_3", function(seen)
  if seen.type == "answer" then
    for _, l in pairs(cleared) do l.free_since = l.free_since or seen.ended end
    local id, route = seen.path:match("^/employees/([^/]+)/(%a+)$")
    local l = id and ledgers[id]
    if not (l and l.twice) then return end
    if route == "ledger" and seen.status == 200 then
      local most = l.most[seen.body.gross]
      assert(not most or seen.body.owed <= most, seen.path .. " shows a debt that was recovered")
    elseif route == "advances" and seen.status == 409 and seen.body.error == "outstanding" then
      assert(not (l.free_since and seen.began > l.free_since), seen.path .. " is refused for a debt that was recovered")
    end
    return
  end
  local kind = seen.type
  if not (kind == "AdvanceGranted" or kind == "AdvancePaid" or kind == "AdvanceRepaid" or kind == "PayslipDrafted" or kind == "PayslipVoided" or kind == "PayslipIssued") then return end
  local d = seen.data
  local l = ledgers[d.employee] or { owed = 0, held = 0, gross = 0, count = 0, most = {} }
  ledgers[d.employee] = l
  if kind == "AdvanceGranted" then l.count, l.free_since, cleared[d.employee] = 0, nil, nil end
  if kind == "AdvancePaid" then l.owed = l.owed + d.amount end
  if kind == "AdvanceRepaid" then l.owed = l.owed - d.amount end
  if kind == "PayslipDrafted" then l.held = d.recovered end
  if kind == "PayslipVoided" then l.held = 0 end
  if kind == "PayslipIssued" then
    l.owed, l.held, l.gross = l.owed - d.recovered, 0, l.gross + d.gross
    if d.recovered > 0 then l.count = l.count + 1 end
  end
  l.twice = l.count >= 2
  l.most[l.gross] = math.max(l.most[l.gross] or 0, l.owed)
  if l.twice and l.owed == 0 then cleared[d.employee] = l end
  assert(not l.twice or l.held <= l.owed, seen.key .. " pays back more than is owed")
end)
