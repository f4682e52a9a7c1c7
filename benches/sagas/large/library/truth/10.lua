bus:at_the_end("truth_10", function(events, responses)
  local was_ready = {}
  for _, e in ipairs(events) do
    if e.type == "HoldReady" then was_ready[e.data.branch .. "/" .. e.data.copy] = true end
  end
  for _, r in ipairs(responses) do
    local branch = r.method == "GET" and r.status == 200 and r.path:match("^/branches/([^/]+)$")
    for _, copy in ipairs(branch and r.body.hold_shelf or {}) do
      assert(was_ready[branch .. "/" .. copy], r.path .. " lists a copy that was never on its hold shelf")
    end
  end
end)
