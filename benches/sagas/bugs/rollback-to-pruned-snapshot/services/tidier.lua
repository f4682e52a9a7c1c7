bus:register("tidier")

bus:add_event_listener("TidyingWanted", function(_, _, _, edit)
  bus:send("EditTidied", edit.entry, true, nil, { number = edit.number, field = edit.field, value = (edit.value:gsub(" +", " ")) })
end)
