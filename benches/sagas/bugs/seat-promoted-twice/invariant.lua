local SEATS = 2
local NOBODY = { seated = {}, waiting = {} }

local function count(set)
  local size = 0
  for _ in pairs(set) do size = size + 1 end
  return size
end

local function seat(state, event) state.seated[event.data.person], state.waiting[event.data.person] = true, nil end
local function wait(state, event) state.waiting[event.data.person] = event.position end
local function leave(state, event) state.seated[event.data.person], state.waiting[event.data.person] = nil, nil end

bus:invariant("never_overbooked", {
  start = NOBODY,
  on = {
    Cancelled = leave,
    TicketIssued = function(state, event)
      seat(state, event)
      assert(count(state.seated) <= SEATS, event.data.person .. " gets a third seat")
    end,
  },
})

bus:invariant("one_ticket_and_none_after_cancelling", {
  on = {
    Cancelled = function(people, event) people[event.data.person] = "cancelled" end,
    TicketIssued = function(people, event)
      local person = event.data.person
      assert(not people[person], ("a ticket for %s, who is %s"):format(person, people[person]))
      people[person] = "seated"
    end,
  },
})

bus:invariant("waiting_list_in_order", {
  start = NOBODY,
  on = {
    Waitlisted = wait,
    Cancelled = leave,
    TicketIssued = function(state, event)
      local turn = state.waiting[event.data.person] or event.position
      seat(state, event)
      for other, since in pairs(state.waiting) do assert(since >= turn, event.data.person .. " overtakes " .. other) end
    end,
  },
})

bus:invariant("no_free_seat_while_waiting", {
  start = NOBODY,
  on = { TicketIssued = seat, Waitlisted = wait, Cancelled = leave },
  at_rest = function(state)
    local waiting = count(state.waiting)
    assert(count(state.seated) >= SEATS or waiting == 0, "a seat is free while " .. waiting .. " wait")
  end,
})
