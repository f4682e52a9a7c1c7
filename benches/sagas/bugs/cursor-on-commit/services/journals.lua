local FIXED = false

-- The tills of a shop write takings into its journal, singly or in batches. A reader keeps the total.
bus:register("journals")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number <= 1000000 and number or nil
end

local function send(event_type, key, data) bus:send(event_type, key, false, nil, data) end
local function state(key) return redis:get(key) or { records = {}, cursor = 1, total = 0 } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local value = state(key)
    change(value, data)
    redis:set(key, value)
  end)
end

fold("RecordWritten", function(journal, data) table.insert(journal.records, data) end)
fold("PageRead", function(journal, data) journal.cursor, journal.total = data.cursor, data.total end)

bus:add_route("/journals/{id}", GET, function(_, _, args) return HTTP_OK, state("journal-" .. args.id) end)

bus:add_route("/journals/{id}/entries", POST, function(_, _, args, data)
  local key = "journal-" .. args.id
  local journal = state(key)
  local amount = whole(data, "amount")
  if not amount then return HTTP_BAD_REQUEST end
  send("RecordWritten", key, { kind = "single", amount = amount })
  send("ReadWanted", key, {})
  return HTTP_CREATED
end)

bus:add_route("/journals/{id}/batches", POST, function(_, _, args, data)
  local key = "journal-" .. args.id
  local journal = state(key)
  local amounts = type(data) == "table" and data.amounts
  if type(amounts) ~= "table" or #amounts == 0 or #amounts > 10 then return HTTP_BAD_REQUEST end
  for index = 1, #amounts do
    if not whole(amounts, index) then return HTTP_BAD_REQUEST end
  end
  send("RecordWritten", key, { kind = "prepare", amounts = amounts })
  bus:schedule("CommitDue", key, { prepare = #journal.records + 1 }, { after = 0.1, name = "commit-" .. #journal.records + 1 })
  return HTTP_ACCEPTED
end)

bus:add_event_listener("CommitDue", function(_, key, _, data)
  send("RecordWritten", key, { kind = "commit", prepare = data.prepare })
  send("ReadWanted", key, {})
end)

local function amounts_at(journal, position)
  local record = journal.records[position]
  if record.kind == "single" then return { record.amount } end
  if FIXED then
    if record.kind == "commit" then return journal.records[record.prepare].amounts end
  else
    -- BUG: a read that begins exactly on a commit record takes that transaction for read.
    if record.kind == "commit" and position > journal.cursor then return journal.records[record.prepare].amounts end
  end
  return {}
end

bus:add_event_listener("ReadWanted", function(_, key, _, data)
  local journal = state(key)
  if journal.cursor > #journal.records then return end
  local total = journal.total
  for position = journal.cursor, #journal.records do
    for _, amount in ipairs(amounts_at(journal, position)) do total = total + amount end
  end
  send("PageRead", key, { cursor = #journal.records + 1, total = total })
end)
