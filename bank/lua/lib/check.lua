-- What the bank's scripts ask of requests and events: names, texts and amounts that are right.
local check = {}

local PENCE_MAX = 1000000000000000
local TEXT_BYTES_MAX = 200

function check.id(id)
  return type(id) == "string" and #id <= 64 and id:match("^[%w%-_%.]+$") ~= nil
end

function check.text(text)
  return type(text) == "string" and #text <= TEXT_BYTES_MAX
end

function check.pence(pence)
  return math.type(pence) == "integer" and pence >= 1 and pence <= PENCE_MAX
end

-- Whether one account can take so much more.
function check.fits(balance, pence)
  return balance <= PENCE_MAX - pence
end

-- Whether a body is an object with these fields and no others; a field that may be missing ends with a question mark.
function check.body(data, fields)
  if type(data) ~= "table" then return false end
  local known = {}
  for _, field in ipairs(fields) do
    local name = field:gsub("%?$", "")
    known[name] = true
    if name == field and data[name] == nil then return false end
  end
  for name in pairs(data) do
    if not known[name] then return false end
  end
  return true
end

function check.refuse(status, sentence)
  return status, { error = sentence }
end

local function is_text(value) return type(value) == "string" end
local function is_count(value) return math.type(value) == "integer" and value >= 0 and value <= PENCE_MAX end
local function is_why(why) return why == "transfer" or why == "deposit" or why == "withdrawal" or why == "cashback" end

local FIELDS = {
  UserCreated = { "name" },
  AccountCreationRequest = { "user", "account", "name" },
  AccountCreated = { "user", "account", "name" },
  PendingTransaction = { "from", "to", "pence" },
  AcceptedTransaction = { "from", "to", "pence" },
  RejectedTransaction = { "reason", "message" },
  ConfirmedDebit = { "why", "pence" },
  ConfirmedCredit = { "why", "pence" },
  PointsEarned = { "points" },
  PointsSpent = { "points" },
}
local KINDS = { pence = is_count, points = is_count, why = is_why }

-- Adds the forms of the bank's events: one that lacks a field stops its key. `older` has a function for each type that
-- was once written otherwise, which returns the data in today's form.
function check.forms(older)
  for event_type, fields in pairs(FIELDS) do
    bus:add_form(event_type, function(data, timestamp)
      if older[event_type] then data = older[event_type](data, timestamp) end
      if type(data) ~= "table" then return nil, "it is no object" end
      for _, field in ipairs(fields) do
        local value = data[field]
        if value == nil then return nil, "`" .. field .. "` is missing" end
        if math.type(value) == "float" then data[field] = math.tointeger(value) end
        if not (KINDS[field] or is_text)(data[field]) then return nil, "`" .. field .. "` is not valid" end
      end
      return data
    end)
  end
end

return check
