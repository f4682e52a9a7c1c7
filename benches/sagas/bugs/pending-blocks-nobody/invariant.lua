local function take(state, event)
  local booking = tostring(event.data.booking)
  local mine = state.days[booking] or event.data
  state.days[booking], state.living[booking] = mine, mine
  for other, days in pairs(state.living) do
    assert(other == booking or days.last < mine.first or days.first > mine.last, booking .. " overlaps " .. other)
  end
end

local function free(state, event) state.living[tostring(event.data.booking)] = nil end

bus:invariant("no_double_booking", {
  start = { days = {}, living = {} },
  on = { BookingBegun = take, BookingConfirmed = take, BookingCancelled = free, BookingLapsed = free },
})

bus:workflow("booking_life_cycle", {
  by = function(event) return event.key .. " booking " .. event.data.booking end,
  begins = "BookingBegun",
  ends = { "BookingLapsed", "BookingCancelled" },
  waits_after = "BookingConfirmed",
  next = {
    BookingBegun = { "BookingConfirmed", "BookingLapsed", "BookingCancelled" },
    BookingConfirmed = "BookingCancelled",
  },
})
