-- A reminder names the time for which its meeting is booked.
do
  local starts = {}
  bus:invariant("reminders_are_true", function(event)
    if event.type == "MeetingBooked" then starts[event.key] = event.data.starts end
    if event.type == "NewTimeRequested" or event.type == "MeetingCancelled" then starts[event.key] = nil end
    if event.type == "ReminderIssued" and starts[event.key] ~= event.data.time then
      return false, event.key .. " has a reminder of a time that was given up"
    end
  end)
end
