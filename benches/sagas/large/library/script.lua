-- The words in which `stories.lua` is written, and the calendar of a run.
local M = {}

local DAY, HOUR = 86400, 3600

-- From the second FIRST_NIGHT on, a day passes each second. Each is a little longer, so the time of day varies.
local FIRST_NIGHT, NIGHTS = 3, 32
for night = 0, NIGHTS - 1 do bus:time_passes(FIRST_NIGHT + night, DAY + HOUR) end

local SERVICE = { branches = "catalog", titles = "catalog", patrons = "patrons", loans = "circulation",
  accounts = "accounts", mailboxes = "notices" }

M.BRANCHES = { "north", "south", "east" }

function M.one_of(...) return (select(math.random(select("#", ...)), ...)) end

function M.pick(list) return list[math.random(#list)] end

function M.chance(probability) return math.random() < probability end

function M.any_branch() return M.pick(M.BRANCHES) end

-- A story adds requests to `plan`, each a little after the one before. A refusal holds up only what needs its id.
function M.begin(run, name)
  local plan, branches, customers, reads_branches = run.plan, run.branches, run.customers, run.reads_branches
  local story, now, names = {}, math.random() * 14, 0
  local customer, is_racing, awaited = math.random(customers) - 1, false, nil

  local function new_name(kind)
    names = names + 1
    return name .. "-" .. kind .. names
  end

  -- Returns the number of the request. `needs` lists the things that must exist.
  function story.send(method, path, body, needs)
    local after = {}
    for _, thing in ipairs(needs or {}) do after[#after + 1] = thing.made end
    if is_racing then
      now, customer = now + math.random() * 0.01, (customer + 1) % customers
    else
      now = now + (method == "GET" and 0.02 or 0.1)
    end
    plan[#plan + 1] = { service = SERVICE[path:match("^/(%a+)")], method = method, path = path, body = body, at = now,
      customer = customer, after = after, after_event = awaited }
    is_racing, awaited = false, nil
    return #plan
  end

  -- The next request meets the one before.
  function story.meanwhile() is_racing = true end

  -- The next request waits for this event.
  function story.once(event_type, key, data) awaited = { type = event_type, key = key, data = data } end

  function story.pause(seconds) now = now + seconds end

  -- Waits for so many nights. Half the time, the next request meets the timers of the last one.
  function story.sleep(nights)
    now = math.max(math.floor(now), FIRST_NIGHT - 1) + nights - 0.1
    now = now + (M.chance(0.5) and math.random() * 0.05 - 0.02 or 0.3)
  end

  function story.post(thing, verb, body, earlier)
    awaited = awaited or thing.started
    return story.send("POST", thing.path .. "/" .. verb, body, { thing, earlier and { made = earlier } })
  end

  function story.get_branch(branch)
    if reads_branches then story.send("GET", "/branches/" .. branch) end
  end

  function story.put(thing, part, body) return story.send("PUT", thing.path .. "/" .. part, body, { thing }) end

  function story.get(thing) return story.send("GET", thing.path, nil, { thing }) end

  -- Makes a thing whose name the caller chooses.
  local function named(path, id, body, needs)
    return { id = id, path = path .. "/" .. id, made = story.send("POST", path .. "/" .. id, body, needs) }
  end

  -- Makes a thing whose id is in the response.
  local function numbered(path, body, needs)
    local made = story.send("POST", path, body, needs)
    local id = "${" .. made .. ".id}"
    return { id = id, path = path .. "/" .. id, made = made }
  end

  function story.title(terms) return named("/titles", new_name("title"), terms) end

  function story.patron(category, days, email)
    local patron = named("/patrons", new_name("patron"),
      { category = category or "adult", days = days or 730, email = email or "reader@example.org" })
    patron.account = { path = "/accounts/" .. patron.id, key = "account-" .. patron.id, made = patron.made }
    patron.mailbox = { path = "/mailboxes/" .. patron.id, key = "mailbox-" .. patron.id, made = patron.made }
    return patron
  end

  function story.copy(title, branch)
    local copy = numbered(title.path .. "/copies", { branch = branch }, { title, branches[branch] })
    copy.title, copy.home = title, branch
    return copy
  end

  function story.hold(title, patron, pickup, copy)
    local hold = numbered(title.path .. "/holds", { patron = patron.id, pickup = pickup, copy = copy and copy.id },
      { title, patron, copy })
    hold.pickup = pickup
    return hold
  end

  function story.loan(copy, patron, auto_renew)
    local loan = numbered("/loans", { patron = patron.id, title = copy.title.id, copy = copy.id, auto_renew = auto_renew },
      { copy, patron })
    -- Most loans are left alone until they have started.
    if M.chance(0.85) then loan.started = { type = "LoanStarted", key = "loan-" .. loan.id } end
    return loan
  end

  function story.fee(patron, amount) return numbered(patron.account.path .. "/fees", { amount = amount }, { patron }) end

  function story.payment(patron, id, amount, card)
    return named(patron.account.path .. "/payments", id, { amount = amount, card = card }, { patron })
  end

  return story
end

return M
