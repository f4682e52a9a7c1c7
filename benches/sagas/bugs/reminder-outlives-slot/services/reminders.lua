local FIXED = false

bus:register("reminders")

local function follow(event_types)
  for _, event_type in ipairs(event_types) do
    bus:add_rebuild_handler(event_type, function(_, key, _, data) redis:set(key, { starts = data.starts }) end)
  end
end

if FIXED then
  follow({ "MeetingBooked", "NewTimeRequested", "MeetingCancelled", "ReminderIssued" })
else
  -- BUG: asking for a new time also gives up the slot, but its reminder stays.
  follow({ "MeetingBooked", "MeetingCancelled", "ReminderIssued" })
end

bus:add_event_listener("MeetingBooked", function(_, key, _, data)
  bus:schedule("ReminderDue", key, data, { at = data.starts - 3600 })
end)

bus:add_event_listener("ReminderDue", function(_, key, _, data)
  if redis:get(key).starts == data.starts then bus:send("ReminderIssued", key, false, nil, { time = data.starts }) end
end)
