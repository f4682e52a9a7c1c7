-- The log agrees with what the providers have done: rules 21, 22 and 24.
local c = require("common")

local function payment_reference(data) return data.patron .. "/" .. data.payment end

local function message_reference(data) return data.patron .. "/" .. data.notice .. "/" .. data.attempt end

local function agrees_with_log(name, call)
  local function difference(sent, asked)
    for _, field in ipairs(call.fields) do
      if sent[field] ~= asked[field] then return field end
    end
  end

  -- Each call is one that an event has asked for.
  bus:invariant(name .. "_are_asked_for", {
    on = {
      [call.asked] = function(asked, event) asked[call.reference(event.data)] = event.data end,
      [call.answered] = function(asked, event)
        local sent = event.call.sent
        c.same(event.call.path, call.path, "the path of the call")
        local field = difference(sent, assert(asked[sent.reference], "nothing asks for " .. tostring(sent.reference)))
        assert(not field, "the call has a wrong " .. tostring(field))
      end,
    },
  })

  -- Each ending is what the provider has decided. It may know further requests, which a restore has lost.
  bus:at_the_end(name .. "_end_as_decided", function(events, _, mocks)
    local function has_decided(reference, asked, status)
      for _, request in ipairs(mocks[call.provider]) do
        local is_this = request.path == call.path and request.sent.reference == reference
        if is_this and request.status == status and not difference(request.sent, asked) then return true end
      end
    end
    local asked = {}
    for _, event in ipairs(events) do
      if event.type == call.asked then
        asked[call.reference(event.data)] = event.data
      elseif call.endings[event.type] then
        local reference = call.reference(event.data)
        assert(has_decided(reference, asked[reference] or {}, call.endings[event.type]),
          event.key .. " has " .. event.type .. ", and the provider has not decided so")
      end
    end
  end)
end

agrees_with_log("charges", {
  provider = "gateway", path = "/charges", reference = payment_reference, fields = { "patron", "payment", "amount", "card" },
  asked = "PaymentStarted", answered = "ChargeAnswered", endings = { PaymentSucceeded = 201, PaymentDeclined = 402 },
})

agrees_with_log("refunds", {
  provider = "gateway", path = "/refunds", reference = payment_reference, fields = { "patron", "payment", "amount" },
  asked = "RefundStarted", answered = "RefundAnswered", endings = { RefundSucceeded = 201, RefundFailed = 402 },
})

agrees_with_log("messages", {
  provider = "mailer", path = "/messages", reference = message_reference,
  fields = { "patron", "notice", "attempt", "kind", "subject", "email" },
  asked = "NoticeQueued", answered = "MessageAnswered", endings = { NoticeSent = 202, NoticeBounced = 410 },
})
