bus:outside("rights", function(request)
  local licence = request.path:match("id=(.*)$")
  if licence == "missing" then return HTTP_NOT_FOUND, { error = "unknown" } end
  return HTTP_OK, { state = licence == "revoked" and "revoked" or "valid" }
end)
