bus:invariant("no_reminder_unless_booked", {
  on = {
    MeetingBooked = function(state) state.status = "booked" end,
    NewTimeRequested = function(state) state.status = "waiting for a new time" end,
    MeetingCancelled = function(state) state.status = "cancelled" end,
    ReminderIssued = function(state) assert(state.status == "booked", ("reminded while %s"):format(state.status)) end,
  },
})

bus:invariant("one_reminder_of_the_current_time", {
  on = {
    MeetingBooked = function(state, event) state.starts, state.is_reminded = event.data.starts, false end,
    ReminderIssued = function(state, event)
      assert(event.data.time == state.starts, ("reminded of %s, but it starts at %s"):format(event.data.time, state.starts))
      assert(not state.is_reminded, "reminded twice")
      state.is_reminded = true
    end,
  },
})

local function open(state) state.is_open = true end
local function close(state) state.is_open = false end

bus:invariant("booked_meetings_are_reminded", {
  on = { MeetingBooked = open, ReminderIssued = close, NewTimeRequested = close, MeetingCancelled = close },
  at_rest = function(state) assert(not state.is_open, "is never reminded") end,
})

bus:workflow("cancelled_is_final", {
  begins = "MeetingBooked",
  ends = "MeetingCancelled",
  waits_after = { "MeetingBooked", "NewTimeRequested" },
})
