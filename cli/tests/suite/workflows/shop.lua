-- One mistake for each rule of ends_as_in_baseline.
local FIXED = false
bus:register("shop")

local function on(event_type, handle) bus:add_event_listener(event_type, function(_, key, _, data) handle(key, data) end) end
local function send(event_type, key, data) bus:send(event_type, key, false, nil, data or {}) end
local function after_a_second(event_type, key) bus:schedule(event_type, key, {}, { after = 1 }) end
for _, status in ipairs({ "Opened", "Running", "Succeeded", "Confirmed", "Cancelled", "Charged", "Taken", "Won", "Lapsed", "Left" }) do
  bus:add_rebuild_handler(status, function(_, key) redis:set(key, status) end)
end
for _, event_type in ipairs({ "Indexed", "Numbered" }) do
  bus:add_rebuild_handler(event_type, function(_, key, _, data) redis:set(key, data.number) end)
end

-- An event comes before the one that it needs.
on("Enrolled", function(key)
  if redis:get(key) then send("Welcomed", key) elseif FIXED then send("Deferred", key) end
end)

-- A late notice overwrites the result.
on("Exited", function(key) send("Succeeded", key) end)
on("Alive", function(key)
  if not (FIXED and redis:get(key)) then send("Running", key) end
end)

-- An older edit overwrites a newer one.
local function index(key, edit)
  if not FIXED or (redis:get(key) or 0) < edit.number then send("Indexed", key, edit) end
end
on("Indexable", index)
on("Corrected", index)

-- A reply is taken after its deadline.
on("Placed", function(key) after_a_second("Due", key) end)
on("Due", function(key)
  if not redis:get(key) then send("Cancelled", key) end
end)
on("Approved", function(key) send(FIXED and redis:get(key) and "Refunded" or "Confirmed", key) end)

-- A reply is dropped after its deadline.
on("Bid", function(key) after_a_second("Closed", key) end)
on("Closed", function(key)
  if not redis:get(key) then send("Lapsed", key) end
end)
on("Funded", function(key)
  if not redis:get(key) then send("Won", key) elseif FIXED then send("Refunded", key) end
end)

-- A retry takes effect again.
on("Billed", function(key)
  send("ChargeAsked", key)
  after_a_second("Overdue", key)
end)
on("Overdue", function(key)
  if not redis:get(key) then send("ChargeAsked", key) end
end)

-- The last seat is checked, and not held.
on("Wanted", function(key) send(redis:get("seat") and "Refused" or "Checked", key) end)
on("Paid", function(key)
  if FIXED and redis:get("seat") then send("Refused", key) else send("Taken", "seat") end
end)

-- A number is read long before it is written.
local function next_number() return { number = (redis:get("numbers") or 0) + 1 } end
on("Invoiced", function(key) send("Counted", key, next_number()) end)
on("Countable", function(_, data) send("Numbered", "numbers", FIXED and next_number() or data) end)

-- A timer is cancelled before it is set.
local function renew(key)
  if not (FIXED and redis:get(key)) then bus:schedule("Renewal", key, {}, { after = 86400 }) end
end
on("Activated", renew)
on("Renewal", renew)
on("Left", function(key) bus:cancel(key, "Renewal") end)

-- No mistake: nothing depends on whether the mail comes before the parcel.
on("Packed", function(key) send("Shipped", key) end)

-- No mistake: changes that come together are saved once.
on("Changed", function(key) bus:schedule("Quiet", key, {}, { after = 0.5 }) end)
on("Quiet", function(key) send("Saved", key) end)
