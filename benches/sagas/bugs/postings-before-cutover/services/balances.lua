local FIXED = false

bus:register("balances")

bus:add_rebuild_handler("BalanceChanged", function(_, key, _, data)
  local account = redis:get(key) or { balance = 0, entries = {} }
  account.balance, account.entries[data.entry] = account.balance + data.change, true
  redis:set(key, account)
end)

local function apply(key, entry, change)
  local account = redis:get(key)
  if account and account.entries[entry] then return end
  bus:send("BalanceChanged", key, false, nil, { entry = entry, change = change })
end

bus:add_route("/accounts/{id}", GET, function(_, _, args)
  local account = redis:get("account-" .. args.id)
  if not account then return HTTP_NOT_FOUND end
  return HTTP_OK, account
end)

bus:add_event_listener("AccountMoved", function(_, key, _, data)
  apply(key, data.entry, data.change)
end)

bus:add_event_listener("EntryPosted", function(_, key, _, data)
  if FIXED then
    for account, change in pairs(data.lines) do apply(account, key, change) end
  else
    -- BUG: entries that the former ledger has posted come with no AccountMoved.
    log:debug(key .. " is left to AccountMoved")
  end
end)
