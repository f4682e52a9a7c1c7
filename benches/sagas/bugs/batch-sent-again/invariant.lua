local function raise(state) state.open = state.open + 1 end
local function close_batch(state, event) state.open = state.open - event.data.size end

bus:invariant("alerts_are_delivered_or_referred", {
  start = { open = 0 },
  on = {
    AlertRaised = raise,
    BatchDelivered = close_batch,
    BatchReferred = close_batch,
  },
  at_rest = function(state) assert(state.open <= 0, state.open .. " alerts are left") end,
})

local function check_batch(state, event)
  close_batch(state, event)
  assert(state.open >= 0, "more alerts in batches than were raised")
end

bus:invariant("no_alert_in_two_batches", {
  start = { open = 0 },
  on = { AlertRaised = raise, BatchDelivered = check_batch, BatchReferred = check_batch },
})

bus:invariant("one_ticket_per_alert", {
  start = { queue = {}, has_ticket = {}, ticket_of = {}, text_of = {} },
  on = {
    AlertRaised = function(state, event) table.insert(state.queue, event.data.text) end,
    HelpdeskAnswered = function(state, event)
      if event.call.effect ~= "done" then return end
      state.has_ticket[event.call.sent.text] = true
      -- A response that broke off does not say which ticket it is.
      if not event.call.body then return end
      local text, ticket = event.call.sent.text, "ticket " .. event.call.body.ticket
      assert((state.ticket_of[text] or ticket) == ticket, ("'%s' has %s and %s"):format(text, state.ticket_of[text], ticket))
      assert((state.text_of[ticket] or text) == text, ticket .. " is for two alerts")
      state.ticket_of[text], state.text_of[ticket] = ticket, text
    end,
    BatchReferred = function(state, event)
      for _ = 1, event.data.size do table.remove(state.queue, 1) end
    end,
    BatchDelivered = function(state, event)
      for _ = 1, event.data.size do
        local text = table.remove(state.queue, 1)
        assert(state.has_ticket[text], ("'%s' has no ticket"):format(text))
      end
    end,
  },
})
