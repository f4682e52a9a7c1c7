-- Confirmed bookings of one bike have no day in common.
do
  local bikes = {}
  bus:invariant("one_rider_a_day", function(event)
    local key, data = event.key, event.data
    if event.type == "BookingBegun" then
      bikes[key] = bikes[key] or {}
      bikes[key][data.booking] = { first = data.first, last = data.last }
    elseif event.type == "BookingCancelled" then
      bikes[key][data.booking] = nil
    elseif event.type == "BookingConfirmed" then
      local new = bikes[key][data.booking]
      for id, other in pairs(bikes[key]) do
        if other.confirmed and other.first <= new.last and new.first <= other.last then
          return false, key .. " is promised to " .. id .. " and " .. data.booking
        end
      end
      new.confirmed = true
    end
  end)
end
