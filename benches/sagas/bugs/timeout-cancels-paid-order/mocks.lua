-- The reference names the movement, so a repeat is the same one.
bus:outside("bank", function(request)
  if request.json.account == "empty" then return 402, { error = "no_funds" } end
  return HTTP_CREATED, { id = request.path .. "/" .. request.json.reference }
end)
