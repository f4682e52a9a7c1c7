-- A file counts as clean only if its last revision is indexed.
do
  local keys = {}
  bus:invariant("clean_files_are_indexed", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or { saved = {}, indexed = {} }
    local seen = keys[key]
    if event.type == "FileSaved" then
      seen.saved[data.path] = data.revision
    elseif event.type == "FilesIndexed" then
      for path, file in pairs(data.files) do seen.indexed[path] = file.revision end
    elseif event.type == "SyncEnded" then
      for _, path in ipairs(data.clean) do
        if seen.saved[path] ~= seen.indexed[path] then return false, key .. ": the last change of " .. path .. " is never indexed" end
      end
    end
  end)
end
