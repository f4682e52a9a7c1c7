-- An export that was accepted is never dropped.
bus:invariant("accepted_exports_are_made", function(event)
  if event.type == "ExportFailed" then return false, event.key .. " was accepted, and will never be made" end
end)
