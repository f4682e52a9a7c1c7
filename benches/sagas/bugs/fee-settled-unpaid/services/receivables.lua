local FIXED = false

bus:register("receivables")

local PREFIX = "invoice-"

local function whole(value, most)
  local number = type(value) == "number" and math.tointeger(value)
  return number and number > 0 and number <= (most or 1000000) and number or nil
end

local function text(value)
  return type(value) == "string" and #value <= 64 and value:match("^[%w_.@-]+$") or nil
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

local TERM, FEES = 14 * 86400, { 500, 1000 }

fold("InvoiceRaised", function(invoice, data)
  invoice.status, invoice.customer, invoice.principal, invoice.fees, invoice.level = "open", data.customer, data.amount, 0, 0
end)
fold("PaymentBooked", function(invoice, data)
  local part = math.min(data.amount, invoice.principal)
  invoice.principal, invoice.fees = invoice.principal - part, invoice.fees - (data.amount - part)
end)
fold("ReminderSent", function(invoice, data) invoice.level, invoice.fees = data.level, invoice.fees + data.fee end)
fold("FeesWaived", function(invoice) invoice.fees = 0 end)
statuses({ InvoiceSettled = "settled", InvoiceWrittenOff = "written_off", SentToAgency = "agency" })

local function settle(key)
  bus:send("InvoiceSettled", key, false, nil, {})
  bus:cancel(key, "TermDue")
end

local function covers(invoice, amount)
  if FIXED then return amount >= invoice.principal + invoice.fees end
  -- BUG: a reminder may have added fees before this payment came.
  return amount >= invoice.principal
end

view("/invoices/{id}", { "status", "customer", "principal", "fees", "level" })

create("/invoices/{id}", function(key, data)
  if not text(data.customer) or not whole(data.amount) then return HTTP_BAD_REQUEST end
  bus:send("InvoiceRaised", key, false, nil, { customer = data.customer, amount = data.amount })
  bus:schedule("TermDue", key, {}, { after = TERM })
  return HTTP_CREATED
end)

command("/invoices/{id}/payments", function(key, invoice, data)
  if not whole(data.amount) then return HTTP_BAD_REQUEST end
  if invoice.status ~= "open" or data.amount > invoice.principal + invoice.fees then return HTTP_CONFLICT end
  bus:send("PaymentBooked", key, false, nil, { amount = data.amount })
  if covers(invoice, data.amount) then settle(key) end
  return HTTP_CREATED
end)

command("/invoices/{id}/waive", function(key, invoice)
  if invoice.status ~= "open" or invoice.fees == 0 then return HTTP_CONFLICT end
  bus:send("FeesWaived", key, false, nil, { amount = invoice.fees })
  if invoice.principal == 0 then settle(key) end
  return HTTP_OK
end)

command("/invoices/{id}/write-off", function(key, invoice)
  if invoice.status ~= "open" then return HTTP_CONFLICT end
  bus:send("InvoiceWrittenOff", key, false, nil, { amount = invoice.principal + invoice.fees })
  bus:cancel(key, "TermDue")
  return HTTP_OK
end)

on("TermDue", function(key)
  local invoice = read(key)
  if invoice.status ~= "open" then return end
  local level = invoice.level + 1
  if FEES[level] then
    bus:send("ReminderSent", key, false, nil, { level = level, fee = FEES[level] })
    bus:schedule("TermDue", key, {}, { after = TERM })
  else
    bus:send("SentToAgency", key, false, nil, { amount = invoice.principal + invoice.fees })
  end
end)
