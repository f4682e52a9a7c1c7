-- Mailboxes: rule 24.
local c = require("common")

local M = { on = {}, events = {}, routes = {} }

local function notice_by_id(mailbox, id)
  for _, notice in ipairs(mailbox and mailbox.notices or {}) do
    if notice.id == id then return notice end
  end
end

local function add(mailbox, event)
  local notice = { id = event.data.notice, kind = event.data.kind, subject = event.data.subject, attempt = 0 }
  mailbox.notices = mailbox.notices or {}
  table.insert(mailbox.notices, notice)
  return mailbox.notices[#mailbox.notices]
end

function M.on.NoticeSkipped(mailbox, event)
  assert(not notice_by_id(mailbox, event.data.notice), "two notices have one id")
  add(mailbox, event).status = "skipped"
end

function M.on.NoticeQueued(mailbox, event)
  local known = notice_by_id(mailbox, event.data.notice)
  local notice = known or add(mailbox, event)
  notice.status, notice.email, notice.attempt = "queued", event.data.email, notice.attempt + 1
  c.has(event, { attempt = notice.attempt })
  if known then c.only_on_request(event) end
end

for name, status in pairs({ NoticeSent = "sent", NoticeBounced = "bounced" }) do
  M.on[name] = function(mailbox, event)
    local notice = assert(notice_by_id(mailbox, event.data.notice), name .. " of an unknown notice")
    c.same(notice.status, "queued", "the status before " .. name)
    notice.status = status
    c.has(event, { email = notice.email, attempt = notice.attempt })
  end
end

function M.at_rest(mailbox)
  for _, notice in ipairs(mailbox.notices) do assert(notice.status ~= "queued", notice.id .. " stays queued") end
end

local function reason_to_skip(patron, kind)
  if patron.closed then return "closed" end
  if kind == "due_soon" and not patron.reminders then return "opted_out" end
  if patron.flagged then return "bad_address" end
end

function M.events.NoticeSkipped(states, event)
  c.same(event.data.reason, reason_to_skip(states:get("patron-" .. event.data.patron), event.data.kind), "the reason to skip")
end

function M.events.NoticeQueued(states, event)
  if c.is_requested(event) then return end
  local patron = states:get("patron-" .. event.data.patron)
  c.same(reason_to_skip(patron, event.data.kind), nil, "the reason to skip a queued notice")
  c.has(event, { email = patron.email })
end

M.routes["POST /mailboxes/{patron}/notices/{notice}/resend"] = function(states, request, name, id)
  local patron = c.find(states, request, "patron", name)
  local notice = c.known(request, notice_by_id(states:get("mailbox-" .. name), id), "notice")
  c.needs_status(request, notice, "bounced", "skipped")
  c.conflict_if(request, patron.closed, "closed")
  c.conflict_if(request, patron.flagged, "bad_address")
  request:emits("NoticeQueued", "mailbox-" .. name,
    { notice = id, kind = notice.kind, subject = notice.subject, email = patron.email })
  c.succeeds(request, 202)
end

M.routes["GET /mailboxes/{patron}"] = function(states, request, name)
  c.find(states, request, "patron", name)
  local notices = {}
  for i, notice in ipairs((states:get("mailbox-" .. name) or {}).notices or {}) do
    notices[i] = { id = notice.id, kind = notice.kind, subject = notice.subject, status = notice.status }
  end
  c.shows(request, { notices = notices })
end

return M
