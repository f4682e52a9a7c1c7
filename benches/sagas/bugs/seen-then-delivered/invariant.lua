local RANK = { sent = 0, delivered = 1, seen = 2 }

bus:invariant("status_only_advances", {
  start = { status = "sent" },
  on = {
    StatusChanged = function(state, event)
      local before = state.status
      state.status = event.data.status
      assert(RANK[state.status] > RANK[before], "goes from " .. before .. " to " .. state.status)
    end,
  },
})

local function assert_open(state, event)
  assert(not state.is_closed, event.type .. " comes after it was seen or recalled")
end

bus:invariant("seen_or_recalled_is_final", {
  on = {
    MessageEdited = assert_open,
    PatientNudged = assert_open,
    StatusChanged = function(state, event)
      assert_open(state, event)
      state.is_closed = event.data.status == "seen"
    end,
    MessageRecalled = function(state, event)
      assert_open(state, event)
      state.is_closed = true
    end,
  },
})

bus:invariant("status_follows_the_patients_receipts", {
  by = function(event) return event.key:match("^message%-(.+)") or event.data.message end,
  start = { shown = 0, due = 0, reported = {} },
  on = {
    MessageSent = function(state, event) state.to = event.data.to end,
    MessageRecalled = function(state) state.is_recalled = true end,
    ReceiptReported = function(state, event)
      local user, rank = event.data.user, RANK[event.data.kind]
      state.reported[user] = math.max(state.reported[user] or 0, rank)
      if user == state.to then state.due = math.max(state.due, rank) end
    end,
    StatusChanged = function(state, event)
      state.shown = RANK[event.data.status]
      assert(state.shown <= (state.reported[state.to] or 0), "has a status that its patient did not report")
    end,
  },
  at_rest = function(state) assert(state.is_recalled or state.shown >= state.due, "a receipt had no effect") end,
})

bus:invariant("unread_messages_get_one_nudge", {
  start = { nudges = 0 },
  on = {
    MessageSent = function(state, event) state.to = event.data.to end,
    StatusChanged = function(state, event) state.is_closed = event.data.status == "seen" end,
    MessageRecalled = function(state) state.is_closed = true end,
    PatientNudged = function(state, event)
      state.nudges = state.nudges + 1
      assert(state.nudges == 1, "is nudged twice")
      assert(event.data.to == state.to, "nudges another patient")
    end,
  },
  at_rest = function(state) assert(state.is_closed or state.nudges > 0, "is unread, and nobody was nudged") end,
})

bus:invariant("receipts_come_from_paired_devices", {
  on = {
    DevicePaired = function(state, event) state.user = event.data.user end,
    DeviceRemoved = function(state) state.user = nil end,
    ReceiptReported = function(state, event) assert(event.data.user == state.user, "is not paired with that user") end,
  },
})

-- At the end, read each message that a request has named.
bus:inspect(function(requests)
  local reads, seen = {}, {}
  for _, request in ipairs(requests) do
    local id = request.path:match("^/messages/([^/]+)")
    if id and not seen[id] then
      seen[id] = true
      table.insert(reads, { service = "messages", path = "/messages/" .. id })
    end
  end
  return reads
end)

-- The bodies of those reads, by event key.
local function final_reads(responses)
  local bodies = {}
  for _, response in ipairs(responses) do
    if response.at_the_end and response.status == 200 then
      bodies["message-" .. response.path:match("[^/]+$")] = response.body
    end
  end
  return bodies
end

bus:at_the_end("staff_see_the_latest_message", function(events, responses)
  local status, text = {}, {}
  for _, event in ipairs(events) do
    if event.type == "MessageSent" or event.type == "MessageEdited" then text[event.key] = event.data.text end
    if event.type == "StatusChanged" then status[event.key] = event.data.status end
    if event.type == "MessageRecalled" then status[event.key] = "recalled" end
  end
  for key, shown in pairs(final_reads(responses)) do
    assert(shown.status == (status[key] or "sent"), key .. " shows another status")
    assert(shown.status == "recalled" or shown.text == text[key], key .. " shows another text")
  end
end)
