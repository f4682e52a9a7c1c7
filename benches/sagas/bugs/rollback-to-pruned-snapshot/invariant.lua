-- Each field is published with the latest of its merged edits.
do
  local keys = {}
  bus:invariant("no_edit_is_lost", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type == "EditMerged" then
      if not seen[data.field] or seen[data.field].number < data.number then seen[data.field] = data end
    elseif event.type == "EntryPublished" then
      for field, edit in pairs(seen) do
        if data.fields[field] ~= edit.value then return false, key .. " has lost edit " .. edit.number .. " of " .. field end
      end
    end
  end)
end
