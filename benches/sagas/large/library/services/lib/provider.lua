-- Requests to providers that act once for each `reference`.
local provider = {}

-- Returns `send(key, body)`. `decided(body, accepted)` runs once the provider has said yes or no.
-- Each round has its own idempotency key, which gets past a stored error. The reference makes that safe.
function provider.operation(options, decided)
  local function ask(key, body, round)
    bus:call(options.outside, key, {
      path = options.path, json = body, answer = options.answer, about = { body = body, round = round },
      idempotency_key = ("%s/%s/%d"):format(options.path:sub(2), body.reference, round),
    })
  end

  bus:add_event_listener(options.answer, function(_, key, _, outcome)
    local accepted, about = bus:effect(outcome) == "done", outcome.about
    if accepted or outcome.status == options.refusal then
      decided(about.body, accepted)
    else
      ask(key, about.body, about.round + 1)
    end
  end)

  return function(key, body) ask(key, body, 1) end
end

return provider
