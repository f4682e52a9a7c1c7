-- sim: --strict
-- sim: --operations 500
require("mocks")
require("invariants")
require("providers")
require("coverage")

local function any(...) return bus:any(...) end

-- From the third second on, a day passes each second. Each is an hour longer, so the time of day varies.
for night = 0, 31 do bus:time_passes(3 + night, 25 * 3600) end

bus:workload(function()
  local function opening(name)
    return { service = "catalog", path = "/branches/" .. name, body = { closed_on = math.random(0, 6) }, at = 0 }
  end
  return { opening("north"), opening("south") }
end)

local function terms()
  return { loan_days = any(1, 1, 2, 2, 3, 6, 28), renewals = any(0, 1, 2, 3, 3), daily_fine = any(7, 60, 150, 400),
    price = any(3, 250, 700, 701, 1802) }
end

local branch = any("north", "south")
local closed_on = any(nil, 0, 1, 2, 3, 4, 5, 6, 7)
local email = any("ann@example.org", "ann@example.org", "bob@example.org", "gone@example.org")
local amount = any(1, 100, 100, 300, 1000, 1001)
local card = any("good", "good", "expiring", "limited", "declined")
local drop = { branch = branch, damaged = any(nil, false, true), days_ago = any(nil, 0, 1, 3) }

local function of_loan(type, delay) return { type = type, key = "loan-{loan}", delay = delay } end
local function of_hold(type) return { type = type, data = { hold = "{hold}" } } end
local function of_account(type, data) return { type = type, key = "account-{patron}", data = data } end

local COPY, HOLD = "/titles/{title}/copies/{copy}", "/titles/{title}/holds/{hold}"
local RESEND = "POST /mailboxes/{patron}/notices/${event.data.notice}/resend"

bus:actions({
  service = "catalog",
  ids = { branch = { "north", "south" }, title = 3, patron = 3, copy = 3 },

  { "POST /branches/{branch}", { closed_on = closed_on }, weight = 0.1 },
  { "POST /titles/{title}", terms(), makes = "title", name = "title" },
  { "POST /titles/{title}/copies", { branch = "{branch}" }, makes = "copy", id = "id", name = "copy" },
  { "POST /patrons/{patron}", { category = any("adult", "adult", "child"), email = email, days = any(3, 30, 730, 730, 730) },
    makes = "patron", service = "patrons", name = "join" },

  { "POST /titles/{title}/holds", { patron = "{patron}", pickup = any("{branch}", branch), copy = any(nil, nil, nil, "{copy}") },
    makes = "hold", id = "id", weight = 2, name = "hold" },
  { "POST /titles/{title}/holds", { patron = "{patron}", pickup = branch }, makes = "later", id = "id", weight = 0.1, name = "queue" },
  { "PUT " .. HOLD .. "/pickup", { branch = branch }, name = "move" },
  { "POST " .. COPY .. "/receive", { branch = branch }, name = "receive" },
  { "POST " .. HOLD .. "/extend", name = "extend" },
  { "POST " .. HOLD .. "/suspend", { days = any(1, 2, 30, 31) }, name = "suspend" },
  { "POST " .. HOLD .. "/prioritize", name = "prioritize" },
  { "POST " .. HOLD .. "/resume", name = "resume" },

  { "POST /loans", { patron = "{patron}", title = "{title}", copy = "{copy}", auto_renew = any(nil, nil, true) },
    makes = "loan", id = "id", service = "circulation", weight = 3, name = "borrow" },
  { "POST /loans/{loan}/renew", service = "circulation", after_event = of_loan("LoanStarted"), name = "renew" },
  { "POST /loans/{loan}/recall", service = "circulation", name = "recall" },
  { "POST /loans/{loan}/renew", service = "circulation", after_event = of_loan("LoanOverdue", 1), weight = 0.3, name = "renew late" },
  { "POST /loans/{loan}/return", drop, service = "circulation", after_event = of_loan("LoanOverdue", 3), weight = 0.3, name = "return late" },
  { "POST /loans/{loan}/lost", service = "circulation", after_event = of_loan("LoanStarted"), name = "lose" },
  { "POST /loans/{loan}/return", drop, service = "circulation", name = "return" },

  { "POST " .. HOLD .. "/cancel", name = "cancel" },
  { "POST " .. COPY .. "/transfer", { branch = branch }, name = "transfer" },
  { "POST " .. COPY .. "/missing", name = "miss" },
  { "POST " .. COPY .. "/restore", { branch = branch }, name = "restore" },
  { "POST " .. COPY .. "/withdraw", weight = 0.5, name = "withdraw" },
  { "PUT /titles/{title}/terms", terms(), weight = 0.5, name = "terms" },
  { "PUT /branches/{branch}/calendar", { closed_on = closed_on }, weight = 0.5 },

  { "POST /accounts/{patron}/fees", { amount = amount }, makes = "fee", id = "id", name = "charge", service = "accounts" },
  { "POST /accounts/{patron}/payments/{payment}", { amount = any(1, 100, amount), card = card }, makes = "payment", after = "charge",
    service = "accounts", name = "pay" },
  { "POST /accounts/{patron}/fees/{fee}/waive", { amount = any(1, amount) }, service = "accounts", name = "waive" },
  { "POST /accounts/{patron}/cash", { amount = any(0, amount, amount, 2500) }, service = "accounts", name = "cash" },
  { "POST /accounts/{patron}/cash", { amount = any(2, 200, 600) }, service = "accounts", weight = 0.1, name = "pay a loss",
    after_event = of_account("FeeCharged", { kind = "replacement" }) },
  { "POST /accounts/{patron}/payments/{payment}/refund", service = "accounts", after_event = of_account("PaymentSucceeded"), name = "refund" },

  { "POST /patrons/{patron}/renew", { days = any(1, 5, 730, 731) }, service = "patrons", weight = 0.5, name = "prolong" },
  { "PUT /patrons/{patron}/email", { email = email }, service = "patrons", weight = 0.5, name = "email" },
  { "PUT /patrons/{patron}/email", { email = "gone@example.org" }, service = "patrons", weight = 0.1, name = "bad email" },
  { "PUT /patrons/{patron}/email", { email = "new@example.org" }, service = "patrons", weight = 0.1, name = "mend email",
    after_event = { type = "EmailFlagged", key = "patron-{patron}" } },
  { "PUT /patrons/{patron}/reminders", { wanted = any(true, false) }, service = "patrons", weight = 0.5, name = "reminders" },
  { RESEND, service = "notices", weight = 0.3, after_event = { type = "NoticeBounced", key = "mailbox-{patron}" }, name = "resend" },
  { "POST /patrons/{patron}/block", service = "patrons", weight = 0.3, name = "block" },
  { "POST /patrons/{patron}/unblock", service = "patrons", weight = 0.3, name = "unblock" },
  { "POST /patrons/{patron}/close", service = "patrons", weight = 0.5, name = "close" },

  { "GET /branches/{branch}", name = "see branch" },
  { "GET /titles/{title}", name = "see title" },
  { "GET " .. COPY, name = "see copy" },
  { "GET " .. HOLD, name = "see hold" },
  { "GET " .. HOLD, after_event = of_hold("HoldExpired"), name = "see expiry" },
  { "GET /patrons/{patron}", service = "patrons", name = "see patron" },
  { "GET /loans/{loan}", service = "circulation", name = "see loan" },
  { "GET /accounts/{patron}", service = "accounts", name = "see account" },
  { "GET /accounts/{patron}/payments/{payment}", service = "accounts" },
  { "GET /mailboxes/{patron}", service = "notices", name = "see mailbox" },

  stories = {
    { "copy", "hold", "move", "receive", "extend", "see branch", "see expiry", "see patron" },
    { "copy", "hold", "join", "queue", "cancel", "see copy", "receive", "borrow" },
    { "copy", "hold", "miss", "suspend", "prioritize", "resume", "restore", "borrow", "see hold" },
    { "copy", "transfer", "receive", "hold", "miss", "withdraw", "see title" },
    { "copy", "hold", "close", "see branch" },
    { "borrow", "renew", "terms", "renew", "renew late", "see loan", "recall", "return" },
    { "borrow", "renew", "join", "hold", "return late", "see copy", "see account" },
    { "borrow", "lose", "pay a loss", "return", "restore", "see account" },
    { "borrow", "block", "renew", "unblock", "prolong", "return", "close" },
    { "charge", "pay", "waive", "cash", "refund", "charge", "see account" },
    { "bad email", "reminders", "borrow", "mend email", "resend", "see mailbox" },
    { "title", "borrow", "title", "borrow", "title", "borrow", "copy", "borrow", "see patron" },
  },
})
