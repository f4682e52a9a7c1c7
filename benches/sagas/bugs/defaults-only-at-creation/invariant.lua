local STANDARD_LABELS = { name = "Name", company = "Company", diet = "Diet" }

bus:workflow("guest", {
  by = function(event) return event.key .. "/" .. event.data.guest end,
  begins = "FormIssued",
  ends = { "GuestWithdrew", "FormLapsed" },
  waits_after = "GuestRegistered",
  next = {
    FormIssued = { "GuestRegistered", "FormLapsed" },
    GuestRegistered = { "GuestWithdrew" },
  },
})

local function add_seats(state, event) state.free = state.free + event.data.seats end
local function free_seat(state) state.free = state.free + 1 end

bus:invariant("no_seminar_is_overbooked", {
  start = { free = 0 },
  on = {
    SeminarAnnounced = add_seats,
    SeatsAdded = add_seats,
    GuestWithdrew = free_seat,
    FormLapsed = free_seat,
    FormIssued = function(state)
      state.free = state.free - 1
      assert(state.free >= 0, "has more guests than seats")
    end,
  },
})

bus:invariant("forms_ask_each_question_once", {
  on = {
    FormIssued = function(_, event)
      local fields = {}
      for _, question in ipairs(event.data.questions) do table.insert(fields, tostring(question.field)) end
      table.sort(fields)
      local asked = table.concat(fields, ", ")
      assert(asked == "company, diet, name", "a form asks for: " .. asked)
    end,
  },
})

local function is_worded(questions, labels)
  for _, question in ipairs(questions) do
    if question.label ~= (labels[question.field] or STANDARD_LABELS[question.field]) then return false end
  end
  return true
end

-- The standard form is allowed too, since the former release always gives it.
bus:invariant("forms_have_their_seminars_labels", {
  start = { labels = {} },
  on = {
    SeminarAnnounced = function(state, event) state.labels = event.data.labels or {} end,
    FormIssued = function(state, event)
      local questions = event.data.questions
      assert(is_worded(questions, state.labels) or is_worded(questions, STANDARD_LABELS), "a form has wrong labels")
    end,
  },
})

-- At the end, read each seminar that a request has named.
bus:inspect(function(requests)
  local reads, seen = {}, {}
  for _, request in ipairs(requests) do
    local id = request.path:match("^/seminars/([^/]+)")
    if id and not seen[id] then
      seen[id] = true
      table.insert(reads, { service = "seminars", path = "/seminars/" .. id })
    end
  end
  return reads
end)

-- The bodies of those reads, by event key.
local function final_reads(responses)
  local bodies = {}
  for _, response in ipairs(responses) do
    if response.at_the_end and response.status == 200 then
      bodies["seminar-" .. response.path:match("[^/]+$")] = response.body
    end
  end
  return bodies
end

bus:at_the_end("free_seats_agree_with_the_log", function(events, responses)
  local change = { FormIssued = -1, GuestWithdrew = 1, FormLapsed = 1 }
  local free = {}
  for _, event in ipairs(events) do
    if event.type == "SeminarAnnounced" or event.type == "SeatsAdded" then
      free[event.key] = (free[event.key] or 0) + event.data.seats
    elseif change[event.type] then
      free[event.key] = (free[event.key] or 0) + change[event.type]
    end
  end
  for key, shown in pairs(final_reads(responses)) do
    assert(shown.free == free[key], key .. " shows a wrong number of free seats")
  end
end)
