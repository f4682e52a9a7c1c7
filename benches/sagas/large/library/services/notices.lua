-- Tells patrons by mail what has happened to their loans, holds and payments.
bus:register("notices")
bus:outside("mailer", { key_lifetime = 1e10 })
local web, store, provider, Patron = require "lib.web", require "lib.store", require "lib.provider", require "lib.patron"
local conflict, unknown = web.conflict, web.unknown

-- `subject` and `serial` name fields of the event. The serial tells apart the notices of one kind and subject.
local CAUSES = {
  LoanDueSoon = { kind = "due_soon", subject = "loan", serial = "period" },
  LoanOverdue = { kind = "overdue", subject = "loan", serial = "period" },
  LoanRecalled = { kind = "recall", subject = "loan" },
  LoanLost = { kind = "lost", subject = "loan" },
  HoldReady = { kind = "hold_ready", subject = "hold", serial = "round" },
  HoldExpired = { kind = "hold_expired", subject = "hold" },
  PaymentSucceeded = { kind = "receipt", subject = "payment" },
}

local function notice_becomes(status)
  return function(mailbox, e)
    if not mailbox.notices[e.notice] then
      mailbox.ranks = mailbox.ranks + 1
      mailbox.notices[e.notice] = { id = e.notice, rank = mailbox.ranks, kind = e.kind, subject = e.subject }
    end
    local notice = mailbox.notices[e.notice]
    notice.status, notice.attempt = status, e.attempt
  end
end

local Mailbox = store.define("mailbox", "patron", function() return { notices = {}, ranks = 0 } end, {
  NoticeQueued = notice_becomes("queued"),
  NoticeSkipped = notice_becomes("skipped"),
  NoticeSent = notice_becomes("sent"),
  NoticeBounced = notice_becomes("bounced"),
})

local send = provider.operation({ outside = "mailer", path = "/messages", answer = "MessageAnswered", refusal = 410 }, function(message, accepted)
  local outcome = { notice = message.notice, email = message.email, attempt = message.attempt }
  Mailbox.record(Mailbox.find(message.patron), accepted and "NoticeSent" or "NoticeBounced", outcome)
end)

local function queue(mailbox, patron, notice)
  local attempt = (notice.attempt or 0) + 1
  Mailbox.record(mailbox, "NoticeQueued", { notice = notice.id, kind = notice.kind, subject = notice.subject, email = patron.email, attempt = attempt })
  send(Mailbox.key(patron.id), {
    reference = ("%s/%s/%d"):format(patron.id, notice.id, attempt),
    patron = patron.id, notice = notice.id, attempt = attempt, kind = notice.kind, subject = notice.subject, email = patron.email,
  })
end

local function reason_to_skip(patron, kind)
  if patron.closed then return "closed" end
  if kind == "due_soon" and not patron.reminders then return "opted_out" end
  if patron.flagged then return "bad_address" end
end

for event_type, cause in pairs(CAUSES) do
  store.on(event_type, function(e)
    local patron, mailbox, subject = Patron.find(e.patron), Mailbox.find_or_new(e.patron), e[cause.subject]
    local id = ("%s_%s_%d"):format(cause.kind, subject, cause.serial and e[cause.serial] or 1)
    local reason = reason_to_skip(patron, cause.kind)
    if reason then
      Mailbox.record(mailbox, "NoticeSkipped", { notice = id, kind = cause.kind, subject = subject, reason = reason })
    else
      queue(mailbox, patron, { id = id, kind = cause.kind, subject = subject })
    end
  end)
end

web.route(POST, "/mailboxes/{patron}/notices/{notice}/resend", {}, function(args)
  local patron, mailbox = Patron.find(args.patron), Mailbox.find_or_new(args.patron)
  if not patron then return unknown("patron") end
  local notice = mailbox.notices[args.notice]
  if not notice then return unknown("notice") end
  if notice.status ~= "bounced" and notice.status ~= "skipped" then return conflict("status") end
  local reason = reason_to_skip(patron)
  if reason then return conflict(reason) end
  queue(mailbox, patron, notice)
  return HTTP_ACCEPTED
end)

web.route(GET, "/mailboxes/{patron}", {}, function(args)
  if not Patron.find(args.patron) then return unknown("patron") end
  local notices = json.list()
  for _, notice in ipairs(store.ranked(Mailbox.find_or_new(args.patron).notices)) do
    table.insert(notices, { id = notice.id, kind = notice.kind, subject = notice.subject, status = notice.status })
  end
  return HTTP_OK, { notices = notices }
end)
