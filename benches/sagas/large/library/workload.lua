-- sim: --strict
-- sim: --operations 100
require("mocks")
require("invariants")
require("providers")
require("stories")
require("coverage")

local function terms()
  return { loan_days = bus:any(1, 2, 3, 7, 28), renewals = bus:int(0, 3), daily_fine = bus:any(10, 150, 500),
    price = bus:any(3, 700, 701, 1999) }
end

local closed_on = bus:any(nil, 0, 1, 2, 3, 4, 5, 6)
local email = bus:any("ann@example.org", "bob@example.org", "gone@example.org")
local amount = bus:any(1, 100, 300, 1000, 1001)
local card = bus:any("good", "good", "expiring", "limited", "declined")

local COPY, HOLD = "/titles/{title}/copies/{copy}", "/titles/{title}/holds/{hold}"

-- Any order of the routes. The branches are those that `stories.lua` opens, and reads.
bus:actions({
  service = "catalog",
  ids = { branch = { "north", "south" }, title = { "atlas", "bestiary", "cookbook" }, patron = 2, copy = 1 },

  { "POST /branches/{branch}", { closed_on = closed_on }, weight = 0.1 },
  { "POST /titles/{title}", terms(), makes = "title" },
  { "POST /titles/{title}/copies", { branch = "{branch}" }, makes = "copy", id = "id" },
  { "POST /patrons/{patron}", { category = bus:any("adult", "adult", "child"), email = email, days = bus:any(3, 30, 730) },
    makes = "patron", service = "patrons" },

  { "POST /titles/{title}/holds", { patron = "{patron}", pickup = "{branch}" }, makes = "hold", id = "id", weight = 2 },
  { "PUT " .. HOLD .. "/pickup", { branch = bus:any("north", "south") } },
  { "POST " .. COPY .. "/receive", { branch = bus:any("north", "south") } },
  "POST " .. HOLD .. "/extend",
  { "POST " .. HOLD .. "/suspend", { days = bus:any(1, 2, 30) } },
  "POST " .. HOLD .. "/prioritize",
  "POST " .. HOLD .. "/resume",

  { "POST /loans", { patron = "{patron}", title = "{title}", copy = "{copy}", auto_renew = bus:any(nil, true) },
    makes = "loan", id = "id", service = "circulation", weight = 3 },
  { "POST /loans/{loan}/renew", service = "circulation" },
  { "POST /loans/{loan}/recall", service = "circulation" },
  { "POST /loans/{loan}/lost", service = "circulation" },
  { "POST /loans/{loan}/return", { branch = bus:any("north", "south"), damaged = bus:any(nil, false, true),
    days_ago = bus:any(nil, 0, 1, 3) }, service = "circulation" },

  "POST " .. HOLD .. "/cancel",
  { "POST " .. COPY .. "/transfer", { branch = bus:any("north", "south") } },
  "POST " .. COPY .. "/missing",
  { "POST " .. COPY .. "/restore", { branch = bus:any("north", "south") } },
  { "POST " .. COPY .. "/withdraw", weight = 0.5 },
  { "PUT /titles/{title}/terms", terms(), weight = 0.5 },
  { "PUT /branches/{branch}/calendar", { closed_on = closed_on }, weight = 0.5 },

  { "POST /accounts/{patron}/fees", { amount = amount }, makes = "fee", id = "id", name = "charge", service = "accounts" },
  { "POST /accounts/{patron}/payments/{payment}", { amount = amount, card = card }, makes = "payment", after = "charge",
    service = "accounts" },
  { "POST /accounts/{patron}/fees/{fee}/waive", { amount = amount }, service = "accounts" },
  { "POST /accounts/{patron}/cash", { amount = amount }, service = "accounts" },
  { "POST /accounts/{patron}/payments/{payment}/refund", service = "accounts" },

  { "POST /patrons/{patron}/renew", { days = bus:any(1, 5, 730) }, service = "patrons", weight = 0.5 },
  { "PUT /patrons/{patron}/email", { email = email }, service = "patrons", weight = 0.5 },
  { "PUT /patrons/{patron}/reminders", { wanted = bus:any(true, false) }, service = "patrons", weight = 0.5 },
  { "POST /mailboxes/{patron}/notices/${event.data.notice}/resend", service = "notices", weight = 0.3,
    after_event = { type = "NoticeBounced", key = "mailbox-{patron}" } },
  { "POST /patrons/{patron}/block", service = "patrons", weight = 0.3 },
  { "POST /patrons/{patron}/unblock", service = "patrons", weight = 0.3 },
  { "POST /patrons/{patron}/close", service = "patrons", weight = 0.5 },

  "GET /titles/{title}",
  "GET " .. COPY,
  "GET " .. HOLD,
  { "GET /patrons/{patron}", service = "patrons" },
  { "GET /loans/{loan}", service = "circulation" },
  { "GET /accounts/{patron}", service = "accounts" },
  { "GET /accounts/{patron}/payments/{payment}", service = "accounts" },
  { "GET /mailboxes/{patron}", service = "notices" },
})
