-- In the end, each balance is the sum of the account's lines in the ledger.
bus:at_the_end("balances_match_the_ledger", function(events)
  local gaps = {}
  for _, event in ipairs(events) do
    if event.type == "EntryPosted" then
      for account, change in pairs(event.data.lines) do gaps[account] = (gaps[account] or 0) + change end
    elseif event.type == "BalanceChanged" then
      gaps[event.key] = (gaps[event.key] or 0) - event.data.change
    end
  end
  for account, gap in pairs(gaps) do
    if gap ~= 0 then return false, account .. " differs from the ledger by " .. gap end
  end
end)
