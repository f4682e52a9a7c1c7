-- The total has everything that was committed before the cursor.
do
  local keys = {}
  bus:invariant("reader_misses_nothing", function(event)
    local key, data = event.key, event.data
    if not key then return end
    keys[key] = keys[key] or { records = {}, totals = {} }
    local seen = keys[key]
    if event.type == "RecordWritten" then
      local total = (seen.totals[#seen.totals] or 0) + (data.amount or 0)
      for _, amount in ipairs(data.prepare and seen.records[data.prepare].amounts or {}) do total = total + amount end
      table.insert(seen.records, data)
      table.insert(seen.totals, total)
    elseif event.type == "PageRead" and data.total ~= seen.totals[data.cursor - 1] then
      return false, key .. ": read " .. data.total .. ", committed " .. seen.totals[data.cursor - 1]
    end
  end)
end
