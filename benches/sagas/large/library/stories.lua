-- Late stages and exact limits, which a free order of actions seldom reaches. Each seed draws several of these stories.
local script = require("script")
local one_of, pick, chance, any_branch = script.one_of, script.pick, script.chance, script.any_branch

local function terms(loan_days, renewals)
  return { loan_days = loan_days or one_of(1, 2, 3, 4, 6), renewals = renewals or one_of(0, 1, 2, 3, 3),
    daily_fine = one_of(7, 60, 150, 400), price = one_of(3, 250, 700, 701, 999, 1802) }
end

local function calendar() return { closed_on = one_of(nil, 0, 1, 2, 3, 4, 5, 6) } end

local function any_card() return one_of("good", "good", "expiring", "expiring", "limited", "declined") end

local function give_back(s, loan, branch)
  s.post(loan, "return", { branch = branch or any_branch(), damaged = one_of(nil, nil, false, true),
    days_ago = one_of(nil, nil, 0, 1, 2, 3) })
end

local function change_calendar(s, branch) s.send("PUT", "/branches/" .. branch .. "/calendar", calendar()) end

-- Takes so many of these steps, at random. Some meet the one before.
local function wander(s, count, steps)
  for _ = 1, count do
    if chance(0.2) then s.meanwhile() end
    pick(steps)()
  end
end

-- Rules 4 to 11: several patrons compete for few copies, while those travel, go missing and are lent.
local function hold_queue(s)
  local title, branches = s.title(terms()), { any_branch(), any_branch() }
  local copies, patrons, holds, loans = {}, {}, {}, {}
  local function here() return pick(branches) end
  local function add_copy() copies[#copies + 1] = s.copy(title, here()) end
  local function place(patron) holds[#holds + 1] = s.hold(title, patron, here(), chance(0.25) and pick(copies) or nil) end
  local function borrow() loans[#loans + 1] = s.loan(pick(copies), pick(patrons), chance(0.3)) end
  local function receive() s.post(pick(copies), "receive", { branch = here() }) end
  local function suspend() s.post(pick(holds), "suspend", { days = one_of(1, 2, 3, 30) }) end
  for _ = 1, one_of(1, 1, 2, 3) do add_copy() end
  for i = 1, math.random(3, 4) do patrons[i] = s.patron() end
  if chance(0.4) then borrow() end
  for _, patron in ipairs(patrons) do place(patron) end
  wander(s, 30, {
    receive, receive, receive, borrow, borrow, suspend, suspend,
    function() place(pick(patrons)) end,
    function() s.post(pick(holds), "resume") end,
    function() s.post(pick(holds), "prioritize") end,
    function() s.post(pick(holds), "cancel") end,
    function() s.post(pick(holds), "extend") end,
    function() s.put(pick(holds), "pickup", { branch = any_branch() }) end,
    function() s.post(pick(copies), "transfer", { branch = any_branch() }) end,
    function() if chance(0.4) then add_copy() else s.post(pick(patrons), "close") end end,
    function() if #loans > 0 then give_back(s, loans[#loans], here()) end end,
    function() if #loans > 0 then s.post(loans[#loans], one_of("renew", "renew", "lost")) end end,
    function()
      local copy = pick(copies)
      s.post(copy, "missing")
      s.post(copy, one_of("restore", "restore", "withdraw"), { branch = here() })
    end,
    function() s.get(title); s.get(pick(holds)); s.get(pick(copies)); s.get_branch(here()) end,
    function() s.sleep(one_of(1, 1, 2, 4)) end,
    function() s.sleep(1) end,
  })
end

-- Rules 6, 10 and 11: a hold chooses among shelved copies, and its patron may take another one.
local function full_shelves(s)
  local title, copies, patron = s.title(terms()), {}, s.patron()
  for i = 1, math.random(3, 4) do copies[i] = s.copy(title, any_branch()) end
  if chance(0.5) then
    local copy, home = pick(copies), any_branch()
    s.post(copy, "transfer", { branch = home })
    s.post(copy, "receive", { branch = one_of(home, home, any_branch()) })
  end
  local hold = s.hold(title, patron, any_branch(), chance(0.3) and pick(copies) or nil)
  if chance(0.6) then s.hold(title, s.patron(), any_branch(), chance(0.6) and pick(copies) or nil) end
  wander(s, 5, {
    function() s.post(pick(copies), "missing") end,
    function() s.post(pick(copies), "withdraw") end,
    function() s.loan(pick(copies), patron) end,
    function() s.loan(pick(copies), patron) end,
    function() s.post(pick(copies), "receive", { branch = hold.pickup }) end,
  })
  s.get(hold)
  s.get(title)
end

-- Rules 8 to 10: one hold is ready several times, and requests meet its deadlines.
local function hold_shelf(s)
  local title, patron, at = s.title(terms()), s.patron(), any_branch()
  local copy = s.copy(title, at)
  local hold = s.hold(title, patron, at)
  if chance(0.5) then s.hold(title, s.patron(), any_branch()) end
  for _ = 1, 3 do
    if chance(0.7) then s.sleep(one_of(1, 2, 3, 4, 4)) end
    wander(s, 1, {
      function() s.post(hold, "extend") end,
      function() s.post(hold, "extend") end,
      function()
        at = any_branch()
        s.put(hold, "pickup", { branch = at })
        if chance(0.3) then s.sleep(2) end
        s.post(copy, "receive", { branch = at })
      end,
      function() s.post(copy, "missing"); s.post(copy, "restore", { branch = at }) end,
    })
    s.get_branch(at)
    if chance(0.2) then change_calendar(s, at) end
  end
  s.get(hold)
  s.sleep(one_of(1, 3, 4))
  wander(s, 2, {
    function() s.loan(copy, patron) end,
    function() s.post(hold, one_of("cancel", "extend")) end,
    function() s.post(patron, "close") end,
  })
end

-- Rules 7, 10, 11 and 14: holds wait behind a loan, are suspended again and again, and end in every way.
local function waiting_holds(s)
  local title, at = s.title(terms(nil, 3)), any_branch()
  local copy, patrons, holds = s.copy(title, at), {}, {}
  local loan = s.loan(copy, s.patron(), chance(0.5))
  local spare = chance(0.3) and s.copy(title, at) or nil
  if spare then s.post(spare, "missing") end
  for i = 1, math.random(3) do
    patrons[i] = s.patron()
    holds[i] = s.hold(title, patrons[i], one_of(at, any_branch()), one_of(nil, copy, spare))
  end
  local function suspend(hold) s.post(hold, "suspend", { days = one_of(1, 2, 3, 6) }) end
  wander(s, 6, {
    function() suspend(pick(holds)) end,
    function() local hold = pick(holds); suspend(hold); s.sleep(1); s.post(hold, "resume"); suspend(hold) end,
    function() s.post(pick(holds), "prioritize") end,
    function() s.post(pick(holds), "prioritize"); s.get(title); s.get(pick(holds)) end,
    function() s.post(loan, "renew") end,
    function() s.sleep(one_of(1, 2)) end,
  })
  if chance(0.25) then s.post(pick(patrons), "close") end
  local damaged = chance(0.4)
  s.post(loan, "return", { branch = at, damaged = damaged })
  s.pause(0.2)
  if damaged then s.post(copy, one_of("withdraw", "withdraw", "restore"), { branch = any_branch() }) end
  if spare then s.post(spare, one_of("withdraw", "restore"), { branch = at }) end
  if chance(0.5) then s.loan(copy, pick(patrons)) else s.post(pick(holds), "resume") end
  s.get(pick(patrons))
end

-- Rules 12 to 16: a loan over several periods, while terms, calendar and membership change.
local function long_loan(s)
  local first_terms = terms()
  local title = s.title(first_terms)
  local patron = s.patron(one_of("adult", "adult", "adult", "child"), one_of(2, 4, 6, 9, 730, 730))
  local copy = s.copy(title, any_branch())
  if chance(0.4) then s.sleep(math.random(2)) end
  local loan = s.loan(copy, patron, one_of(nil, false, true, true))
  local function renew() s.post(loan, "renew") end
  local function renew_late() s.sleep(first_terms.loan_days + math.random(0, 3)); renew() end
  if chance(0.3) then s.meanwhile(); s.put(title, "terms", terms()) end
  wander(s, 6, {
    renew, renew_late, renew_late,
    function() s.sleep(one_of(1, 2, 3)) end,
    function() s.post(loan, "recall") end,
    function() s.post(patron, "renew", { days = one_of(1, 3, 10) }) end,
    function() s.put(title, "terms", terms()) end,
    function() change_calendar(s, copy.home) end,
    function()
      s.post(patron, "block")
      s.sleep(2)
      renew()
      s.post(patron, "unblock")
    end,
    function() s.post(patron.account, one_of("cash", "fees"), { amount = one_of(1000, 1001) }) end,
  })
  s.get(loan)
  if chance(0.6) then s.sleep(math.random(4)) end
  if chance(0.3) then s.post(loan, "lost") end
  if chance(0.8) then give_back(s, loan) end
  s.get(loan)
end

-- Rules 14 to 16: a patron in good standing renews early or late, until the fines reach the price or a recall comes.
local function renewals(s)
  local days = one_of(1, 2, 2, 7)
  local title = s.title({ loan_days = days, renewals = one_of(2, 3), daily_fine = one_of(30, 100), price = one_of(250, 450) })
  local patron, copy = s.patron("adult", one_of(12, 730, 730)), s.copy(title, any_branch())
  local loan = s.loan(copy, patron, chance(0.25))
  if chance(0.3) then s.hold(title, s.patron(), copy.home, s.copy(title, copy.home)) end
  for _ = 1, 4 do
    if chance(0.6) then s.sleep(days == 7 and math.random(5) or days + math.random(-1, 3) + 1) end
    if chance(0.15) then s.put(title, "terms", terms()) end
    s.post(loan, chance(0.8) and "renew" or "recall")
    if chance(0.2) then s.meanwhile(); s.post(loan, one_of("renew", "recall")) end
  end
  if chance(0.6) then give_back(s, loan) end
end

-- Rules 13 and 16: a loan ends on the days around its limits.
local function late_return(s)
  local title, patron = s.title(terms(math.random(2))), s.patron()
  local copy = s.copy(title, any_branch())
  local loan = s.loan(copy, patron)
  s.sleep(one_of(1, 2, 3, 4, 5, 6, 8, 16, 17))
  wander(s, 2, {
    function() give_back(s, loan) end,
    function() give_back(s, loan) end,
    function() s.post(loan, one_of("lost", "renew", "recall")) end,
  })
  s.get(copy)
end

-- Rules 17 to 20: a lost copy is partly paid and waived, and then comes back.
local function lost_and_found(s)
  local title, patron = s.title(terms()), s.patron(one_of("adult", "adult", "child"))
  local copy, account = s.copy(title, any_branch()), patron.account
  local loans = { s.loan(copy, patron) }
  if chance(0.4) then loans[2] = s.loan(s.copy(title, any_branch()), patron) end
  if chance(0.3) then s.post(account, one_of("cash", "fees"), { amount = one_of(100, 800) }) end
  if chance(0.5) then s.sleep(math.random(8)) else s.pause(0.3) end
  for _, loan in ipairs(loans) do s.post(loan, "lost") end
  if chance(0.8) then
    s.pause(0.2)
    wander(s, 3, {
      function()
        s.once("FeeCharged", account.key, { kind = "replacement" })
        s.post(account, "fees/${event.data.fee}/waive", { amount = one_of(1, 3, 100, 250) })
      end,
      function() s.post(account, "cash", { amount = one_of(2, 200, 600, 2500) }) end,
      function() s.payment(patron, "lost", one_of(200, 303), any_card()) end,
      function() s.hold(title, patron, any_branch()); s.get(copy) end,
    })
  end
  give_back(s, pick(loans))
  s.pause(0.3)
  s.post(account, "payments/lost/refund")
  s.post(copy, "restore", { branch = any_branch() })
  if chance(0.3) then s.post(patron, "close") end
  if #loans > 1 then give_back(s, loans[1]) end
  s.get(account)
end

-- Rules 20 to 22: cash and waivers overtake card payments, and the credit is refunded.
local function card_payments(s)
  local patron = s.patron()
  local account, fees, payments = patron.account, {}, {}
  local function charge() fees[#fees + 1] = s.fee(patron, one_of(100, 500, 1000, 1001)) end
  local function cash() s.post(account, "cash", { amount = one_of(50, 500, 1000, 2500) }) end
  local function waive() s.post(pick(fees), "waive", { amount = one_of(50, 100, 101, 500, 1000) }) end
  local function refund() s.post(pick(payments), "refund") end
  local function pay()
    payments[#payments + 1] = s.payment(patron, "p" .. math.random(4), one_of(100, 100, 500, 1000, 1001), any_card())
  end
  for _ = 1, 2 do
    charge(); charge(); pay()
    s.meanwhile()
    one_of(cash, waive, pay)()
    s.pause(0.2)
    wander(s, 2, { cash, cash, waive, pay })
    if chance(0.2) then s.post(patron, "close") end
    refund()
    s.meanwhile()
    one_of(refund, charge, cash)()
    s.get(pick(payments))
    s.pause(0.3)
    refund()
    s.get(account)
  end
end

-- Rule 22: a payment is refunded from more or less credit than its amount, while new fees come.
local function refunds(s)
  local patron, amount = s.patron(), one_of(300, 1000, 1001)
  local account = patron.account
  s.fee(patron, amount)
  local payment = s.payment(patron, "p1", amount, one_of("good", "expiring", "expiring", "limited"))
  s.once("PaymentSucceeded", account.key)
  local overpaid = s.post(account, "cash", { amount = one_of(100, 300, 2500) })
  s.post(payment, "refund", nil, overpaid)
  wander(s, 4, {
    function() s.post(payment, "refund", nil, overpaid) end,
    function() s.meanwhile(); s.post(account, "fees", { amount = one_of(50, 400, 3000) }, overpaid) end,
    function() s.post(account, "payments/p2", { amount = 50, card = any_card() }, overpaid) end,
    function() s.post(account, "cash", { amount = 200 }, overpaid) end,
  })
  s.get(payment)
end

-- Rules 2, 3 and 7: what has ended no longer stands in the way.
local function second_thoughts(s)
  local title, patron = s.title(terms()), s.patron(one_of("adult", "child"))
  local copy = s.copy(title, any_branch())
  for _ = 1, 3 do
    local hold = s.hold(title, patron, copy.home)
    local ending = one_of("cancel", "expire", "return", "lost")
    if ending == "cancel" then
      s.post(hold, "cancel")
    elseif ending == "expire" then
      s.sleep(5)
    else
      local loan = s.loan(copy, patron)
      s.pause(0.2)
      if chance(0.5) then s.hold(title, patron, copy.home, one_of(nil, copy)) end
      s.post(loan, ending, { branch = copy.home })
      if chance(0.7) then s.post(patron.account, "cash", { amount = 3000 }) end
      s.pause(0.3)
    end
  end
  s.post(patron, "close")
end

-- Rules 2 and 3: a patron asks for one more than the quota, and at the edges of good standing.
local function limits(s)
  local patron = s.patron(one_of("adult", "child"), one_of(1, 2, 730, 730))
  local titles, copies, taken = {}, {}, {}
  for i = 1, 3 do
    titles[i] = s.title(terms(one_of(5, 28)))
    copies[i] = s.copy(titles[i], any_branch())
  end
  copies[4] = s.copy(titles[1], any_branch())
  local is_borrowing = chance(0.5)
  local function take(i)
    taken[#taken + 1] = is_borrowing and s.loan(copies[i], patron) or s.hold(copies[i].title, patron, any_branch())
  end
  if chance(0.4) then s.fee(patron, one_of(1000, 1000, 1001)) end
  if chance(0.4) then s.sleep(math.random(3)) end
  for i = 1, 4 do
    if i > 1 and chance(0.5) then s.meanwhile() end
    take(i)
  end
  s.get(patron)
  s.post(taken[1], is_borrowing and one_of("lost", "return") or "cancel", { branch = any_branch() })
  take(math.random(4))
  is_borrowing = not is_borrowing
  take(math.random(4))
  s.post(patron, "renew", { days = one_of(1, 730) })
  s.post(patron, "close")
end

-- Rules 2 and 10: a change of standing meets a request that depends on it.
local function standing_changes(s)
  local title, patron = s.title(terms()), s.patron()
  local copy = s.copy(title, any_branch())
  if chance(0.5) then
    local other = s.title(terms())
    s.copy(other, "north")
    s.hold(other, patron, any_branch())
  end
  local function take() if chance(0.5) then s.loan(copy, patron) else s.hold(title, patron, any_branch()) end end
  local function change() if chance(0.2) then s.fee(patron, 1001) else s.post(patron, one_of("close", "close", "block")) end end
  local first, second = table.unpack(one_of({ take, change }, { change, take }))
  first()
  if chance(0.7) then s.meanwhile() end
  second()
  wander(s, 3, {
    take, change,
    function() s.post(patron, one_of("unblock", "renew"), { days = 1 }) end,
    function() s.put(patron, one_of("email", "reminders"), { email = "new@example.org", wanted = false }) end,
  })
end

-- Rules 23 to 25: notices bounce, are skipped and are sent again, while the address changes.
local function bad_address(s)
  local function address() return one_of("gone@example.org", "gone@example.org", "gone2@example.org", "new@example.org") end
  local title, patron = s.title(terms(one_of(1, 2), 3)), s.patron("adult", 730, address())
  local copy = s.copy(title, any_branch())
  local function move() s.put(patron, "email", { email = address() }) end
  local function resend()
    s.once(one_of("NoticeBounced", "NoticeSkipped", "NoticeQueued"), patron.mailbox.key)
    s.post(patron.mailbox, "notices/${event.data.notice}/resend")
  end
  if chance(0.5) then s.put(patron, "reminders", { wanted = false }) end
  if chance(0.6) then s.hold(title, patron, copy.home) end
  if chance(0.4) then s.meanwhile(); move() end
  local loan = s.loan(copy, patron)
  wander(s, 7, {
    move, resend,
    function() move(); resend() end,
    function() move(); resend(); s.meanwhile(); move() end,
    function() s.put(patron, "reminders", { wanted = chance(0.5) }) end,
    function() s.post(loan, one_of("renew", "recall")) end,
    function() s.sleep(1) end,
  })
  s.get(patron)
  if chance(0.5) then
    s.post(loan, "return", { branch = copy.home, days_ago = 3 })
    s.fee(patron, 100)
    s.payment(patron, "last", 100, "good")
    s.meanwhile()
    s.post(patron.account, "cash", { amount = 3000 })
    s.meanwhile()
    s.post(patron, "close")
    resend()
  end
  s.get(patron.mailbox)
end

-- Rules 24 and 25: a notice that has bounced or was skipped goes to a new address, perhaps twice.
local function resent_notice(s)
  local title, patron = s.title(terms(1)), s.patron("adult", 730, "gone@example.org")
  local copy, mailbox = s.copy(title, "north"), patron.mailbox
  local function resend(event_type, data, earlier)
    s.once(event_type, mailbox.key, data)
    return s.post(mailbox, "notices/${event.data.notice}/resend", nil, earlier)
  end
  local function move(email, earlier) return s.send("PUT", patron.path .. "/email", { email = email }, { patron, earlier }) end
  if chance(0.5) then s.put(patron, "reminders", { wanted = false }) end
  s.hold(title, patron, "north")
  if chance(0.7) then s.loan(copy, patron) end
  s.once("EmailFlagged", "patron-" .. patron.id)
  local moved = move(one_of("gone@example.org", "gone2@example.org", "new@example.org"))
  local resent = resend("NoticeBounced", nil, moved)
  if chance(0.5) then s.meanwhile() else s.pause(0.5) end
  moved = move("newer@example.org", { made = resent })
  if chance(0.25) then s.post(patron, "close", nil, moved) end
  resend("NoticeBounced", { attempt = 2 }, moved)
  resend("NoticeSkipped", nil, moved)
end

-- Conventions: values just within and just beyond their bounds, and unknown ids.
local function bad_requests(s)
  local title, patron = s.title(terms()), s.patron()
  local copy = s.copy(title, "north")
  local loan, hold = s.loan(copy, patron), s.hold(title, s.patron(), "north")
  local function odd_terms()
    local body, change = terms(), one_of({ "loan_days", 0 }, { "loan_days", 29 }, { "renewals", 4 }, { "renewals", -1 },
      { "daily_fine", 0 }, { "price", 0 }, { "price", 100000 }, { "price", 100001 })
    body[change[1]] = change[2]
    return body
  end
  local nobody = { id = "nobody", made = patron.made }
  wander(s, 10, {
    function() s.put(title, "terms", odd_terms()) end,
    function() s.title(odd_terms()) end,
    function() s.send("POST", title.path, terms()) end,
    function() s.send("POST", patron.path, { category = "child", email = "twin@example.org", days = 1 }) end,
    function() s.patron(one_of("adult", "senior"), one_of(0, 1, 731), one_of("a@example.org", "a b")) end,
    function() s.send("POST", "/branches/" .. string.rep("x", one_of(48, 49)), { closed_on = one_of(6, 7) }) end,
    function() s.send("PUT", "/branches/" .. one_of("north", "nowhere") .. "/calendar", { closed_on = one_of(-1, 6, 7) }) end,
    function() s.post(patron, "renew", { days = one_of(0, 731) }) end,
    function() s.put(patron, one_of("email", "reminders"), { email = "", wanted = "yes" }) end,
    function() s.post(hold, "suspend", { days = one_of(0, 30, 31) }) end,
    function() s.put(hold, "pickup", { branch = "nowhere" }) end,
    function() s.post(title, "copies", { branch = "nowhere" }) end,
    function() s.post(loan, "return", one_of({ branch = "nowhere" }, { branch = "north", days_ago = one_of(-1, 4) })) end,
    function() s.post(patron.account, one_of("cash", "fees"), { amount = one_of(0, -1, 100000, 100001) }) end,
    function() s.post(patron.account, "payments/odd", { amount = 0, card = "good" }) end,
    function() s.post(title, "holds", { patron = patron.id, pickup = one_of("north", "nowhere"), copy = "none" }) end,
    function() s.hold(title, nobody, "north") end,
    function() s.loan(copy, nobody) end,
    function() s.send("POST", "/loans", { patron = patron.id, title = title.id, copy = "none" }) end,
    function() s.send("POST", "/accounts/nobody/cash", { amount = 1 }) end,
  })
end

local STORIES = { hold_queue, hold_queue, full_shelves, full_shelves, hold_shelf, hold_shelf, waiting_holds, waiting_holds,
  long_loan, long_loan, renewals, renewals, late_return, late_return, lost_and_found, lost_and_found, card_payments, refunds, limits,
  standing_changes, second_thoughts, bad_address, resent_notice, bad_requests }

local SHELF_STORIES = { hold_queue, full_shelves, hold_shelf, hold_shelf, refunds, card_payments }

-- Reading a branch reads every title, which times out on a slow bus if there are dozens. So only small runs do that.
bus:workload(function(customers)
  local run = { plan = {}, branches = {}, customers = math.floor(customers), reads_branches = chance(0.2) }
  for i, name in ipairs(script.BRANCHES) do
    run.plan[i] = { service = "catalog", path = "/branches/" .. name, body = calendar(), at = 0, customer = 0 }
    run.branches[name] = { made = i }
  end
  for i, story in ipairs(run.reads_branches and SHELF_STORIES or STORIES) do
    if run.reads_branches or chance(0.75) then story(script.begin(run, "s" .. i)) end
  end
  local inspector = script.begin(run, "inspector")
  for _, name in ipairs(script.BRANCHES) do inspector.get_branch(name) end
  return run.plan
end)
