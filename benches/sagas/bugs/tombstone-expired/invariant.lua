-- A deleted message never returns to the search.
do
  local gone = {}
  bus:invariant("deleted_stays_deleted", function(event)
    if event.type == "Unlisted" then gone[event.data.message] = true end
    if event.type == "Indexed" and gone[event.data.message] then return false, event.data.message .. " is back in " .. event.key end
  end)
end
