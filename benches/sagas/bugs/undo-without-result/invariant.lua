bus:workflow("trip", {
  begins = "TripRequested",
  ends = { "TripFailed", "TripCancelled", "TripExpired", "TripCompleted" },
  waits_after = "TripConfirmed",
  next = {
    TripRequested = { "TripOffered", "TripFailed" },
    TripOffered = { "TripConfirmed", "TripCancelled", "TripExpired" },
    TripConfirmed = { "TripCancelled", "TripCompleted" },
  },
})

local function trip_of(event)
  return event.key:match("^trip%-(.+)") or event.data.trip
end

local function end_trip(state) state.phase = "ended" end

-- Rooms and cars follow the same rules.
for _, part in ipairs({
  { units = "rooms", listed = "HotelListed", held = "RoomHeld", refused = "RoomRefused", released = "RoomReleased" },
  { units = "cars", listed = "DepotListed", held = "CarHeld", refused = "CarRefused", released = "CarReleased" },
}) do
  bus:invariant(part.units .. "_keep_to_the_allotment", {
    start = { free = 0, holds = {} },
    on = {
      [part.listed] = function(state, event) state.free = event.data[part.units] end,
      [part.held] = function(state, event)
        state.free = state.free - 1
        state.holds[event.data.trip] = event.data.hold
        assert(state.free >= 0, "is overbooked")
      end,
      [part.refused] = function(state) assert(state.free == 0, "refuses a trip, and is not full") end,
      [part.released] = function(state, event)
        local hold = state.holds[event.data.trip]
        state.free = state.free + 1
        state.holds[event.data.trip] = nil
        assert(hold == event.data.hold, "releases a hold that the trip does not have")
      end,
    },
  })

  bus:invariant(part.units .. "_are_held_until_the_trip_ends", {
    by = trip_of,
    start = { held = 0, phase = "booking" },
    on = {
      [part.held] = function(state)
        state.held = state.held + 1
        assert(state.held == 1, "holds several " .. part.units)
      end,
      [part.released] = function(state)
        state.held = state.held - 1
        assert(state.phase ~= "offered", "loses its hold before it has ended")
      end,
      TripOffered = function(state)
        state.phase = "offered"
        assert(state.held == 1, "is offered, and holds no " .. part.units)
      end,
      TripFailed = end_trip,
      TripCancelled = end_trip,
      TripExpired = end_trip,
      TripCompleted = end_trip,
    },
    at_rest = function(state)
      assert(state.phase ~= "ended" or state.held == 0, "has ended, and still holds " .. part.units)
    end,
  })
end
