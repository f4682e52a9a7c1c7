-- An upload is answered with a blob that has its content.
do
  local keys = {}
  bus:invariant("uploads_can_be_fetched", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or {}
    local seen = keys[key]
    if event.type == "BlobWritten" or event.type == "BlobPurged" then
      seen[data.blob] = data.content
    elseif event.type == "UploadAccepted" and seen[data.blob] ~= data.content then
      return false, key .. ": upload " .. data.upload .. " refers to the missing blob " .. data.blob
    end
  end)
end
