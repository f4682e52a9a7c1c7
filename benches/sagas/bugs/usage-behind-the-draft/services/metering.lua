local FIXED = false

bus:register("metering")

local PREFIX = "contract-"

local function whole(value, most)
  local number = type(value) == "number" and math.tointeger(value)
  return number and number > 0 and number <= (most or 1000000) and number or nil
end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local state = redis:get(key) or {}
    change(state, data)
    redis:set(key, state)
  end)
end

local function statuses(by_type)
  for event_type, status in pairs(by_type) do fold(event_type, function(state) state.status = status end) end
end

local function read(key)
  bus:guard(key)
  return redis:get(key)
end

local function on(event_type, react)
  bus:add_event_listener(event_type, function(_, key, _, data) react(key, data) end)
end

local function create(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    if read(key) then return HTTP_CONFLICT end
    return act(key, type(data) == "table" and data or {}, args)
  end)
end

local function command(path, act)
  bus:add_route(path, POST, function(_, _, args, data)
    local key = PREFIX .. args.id
    local state = read(key)
    if not state then return HTTP_NOT_FOUND end
    return act(key, state, type(data) == "table" and data or {}, args)
  end)
end

local function view(path, fields)
  bus:add_route(path, GET, function(_, _, args)
    local state, shown = redis:get(PREFIX .. args.id), {}
    if not state then return HTTP_NOT_FOUND end
    for _, field in ipairs(fields) do shown[field] = state[field] end
    return HTTP_OK, shown
  end)
end

local PERIOD, REVIEW = 30 * 86400, 3600

fold("ContractSigned", function(contract, data)
  contract.rate, contract.periods, contract.status = data.rate, data.periods, "active"
  contract.period, contract.units, contract.billed, contract.records = 1, 0, 0, {}
end)
fold("UsageRecorded", function(contract, data) contract.units, contract.records[data.record] = contract.units + data.units, true end)
fold("NoticeGiven", function(contract, data) contract.periods = data.last_period end)
fold("InvoiceDrafted", function(contract, data)
  contract.draft, contract.period = { period = data.period, units = data.units, discount = 0 }, data.period + 1
end)
fold("DiscountGranted", function(contract, data)
  if contract.draft then contract.draft.discount = data.discount end
end)
fold("InvoiceIssued", function(contract, data)
  contract.draft, contract.billed = nil, contract.billed + data.amount
  if FIXED then
    contract.units = contract.units - data.units
  else
    -- BUG: the meter also holds what came after the draft.
    contract.units = 0
  end
end)
statuses({ ContractEnded = "ended" })

local function issue(key, contract)
  local draft = contract.draft
  local amount = draft.units * contract.rate - draft.discount
  bus:send("InvoiceIssued", key, false, nil, { period = draft.period, units = draft.units, discount = draft.discount, amount = amount })
  if contract.status == "active" then bus:schedule("PeriodDue", key, {}, { after = PERIOD }) end
end

view("/contracts/{id}", { "status", "rate", "units", "billed", "draft" })

create("/contracts/{id}", function(key, data)
  if not whole(data.rate) or not whole(data.periods, 6) then return HTTP_BAD_REQUEST end
  bus:send("ContractSigned", key, false, nil, { rate = data.rate, periods = data.periods })
  bus:schedule("PeriodDue", key, {}, { after = PERIOD })
  return HTTP_CREATED
end)

command("/contracts/{id}/usage/{record}", function(key, contract, data, args)
  if not whole(data.units) then return HTTP_BAD_REQUEST end
  if contract.status ~= "active" or contract.records[args.record] then return HTTP_CONFLICT end
  bus:send("UsageRecorded", key, false, nil, { record = args.record, units = data.units })
  return HTTP_CREATED
end)

command("/contracts/{id}/notice", function(key, contract)
  if contract.period >= contract.periods then return HTTP_CONFLICT end
  bus:send("NoticeGiven", key, false, nil, { last_period = contract.period })
  return HTTP_OK
end)

command("/contracts/{id}/draft/discount", function(key, contract, data)
  if not whole(data.discount) then return HTTP_BAD_REQUEST end
  if not contract.draft or data.discount > contract.draft.units * contract.rate then return HTTP_CONFLICT end
  bus:send("DiscountGranted", key, false, nil, { period = contract.draft.period, discount = data.discount })
  return HTTP_OK
end)

command("/contracts/{id}/draft/approve", function(key, contract)
  if not contract.draft then return HTTP_CONFLICT end
  bus:cancel(key, "IssueDue")
  issue(key, contract)
  return HTTP_OK
end)

on("PeriodDue", function(key)
  local contract = read(key)
  bus:send("InvoiceDrafted", key, false, nil, { period = contract.period, units = contract.units })
  if contract.period >= contract.periods then bus:send("ContractEnded", key, false, nil, {}) end
  bus:schedule("IssueDue", key, { period = contract.period }, { after = REVIEW })
end)

on("IssueDue", function(key, due)
  local contract = read(key)
  if contract.draft and contract.draft.period == due.period then issue(key, contract) end
end)
