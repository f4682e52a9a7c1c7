-- Helpers that the invariants of all five services share.
local M = {}

M.DAY = 86400

function M.set(list)
  local set = {}
  for _, item in ipairs(list) do set[item] = true end
  return set
end

function M.sorted_keys(map)
  local keys = {}
  for key in pairs(map) do keys[#keys + 1] = key end
  table.sort(keys)
  return keys
end

function M.same(actual, expected, what)
  if actual == expected then return end
  error(string.format("%s is %s, and should be %s", what, tostring(actual), tostring(expected)), 0)
end

-- Demands these values of an event's fields.
function M.has(event, fields)
  for name, value in pairs(fields) do M.same(event.data[name], value, name .. " of " .. event.type) end
end

function M.same_members(list, expected, what)
  local members = table.move(list, 1, #list, 1, {})
  table.sort(members)
  M.same(table.concat(members, " "), table.concat(M.sorted_keys(expected), " "), what)
end

-- Dates ---------------------------------------------------------------------------------------------------------------

-- The day that a route or a handler saw.
function M.day_of(request_or_event) return request_or_event.time // M.DAY end

-- Rule 1.
function M.open(states, branch, day)
  return day % 7 == states:get("branch-" .. branch).closed_on and day + 1 or day
end

-- Clocks may step back, so "never sooner" is judged by the latest time at which a timer of the key has fired.
function M.timer_fired(state, event) state.fired_at = math.max(state.fired_at or 0, event.timestamp) end

function M.not_before(day, state, event)
  local now = math.max(state.fired_at or 0, event.timestamp)
  assert(now >= day * M.DAY * 1000, event.type .. " comes before its day has begun")
end

-- Commits -------------------------------------------------------------------------------------------------------------

-- What a handler emits has a cause in the log. What a route emits has none.
function M.cause_of(event) return event.causation or "request" end

function M.is_requested(event) return event.causation == nil end

function M.only_on_request(event) assert(M.is_requested(event), event.type .. " comes without a request") end

-- Events that only complete a commit, and that have rules of their own.
M.FOLLOWERS = M.set({ "HoldAssigned", "HoldReady", "TransitStarted", "CopyShelved", "FeePaid" })

-- Wraps the folding functions of a key, and demands that no commit leaves work that `unfinished(state)` names.
function M.in_whole_commits(on, unfinished, continues)
  local wrapped = {}
  for name, fold in pairs(on) do
    wrapped[name] = function(state, event)
      local same_cause = state.cause == M.cause_of(event)
      local follows = M.FOLLOWERS[name] or continues(event)
      local left = not (same_cause and (follows or not M.is_requested(event))) and unfinished(state)
      state.cause = M.cause_of(event)
      fold(state, event)
      assert(not left, left)
    end
  end
  return wrapped
end

-- Requests ------------------------------------------------------------------------------------------------------------

-- Reads and refusals may rest on a state that is a moment old. That moment is taken to begin when the request is sent,
-- since `may_lag` would let any former state excuse a needless refusal. Only a look-up that finds nothing, and the
-- lists of a branch, which are gathered from all titles, may be older.
function M.route(rule)
  return function(states, request, ...)
    if request.status == 404 or request.method == "GET" and request.path:find("^/branches/") then states:may_lag() end
    rule(states, request, ...)
  end
end

function M.valid(request, condition) request:needs(condition, "the body or the name is bad", 400) end

function M.known(request, thing, what) return request:needs(thing, "the " .. what .. " is unknown", 404) end

function M.find(states, request, kind, id) return M.known(request, states:get(kind .. "-" .. tostring(id)), kind) end

-- A conflict with this word. Call it in the order of API.md, since the first word that applies is the one to give.
function M.conflict_if(request, condition, word)
  if condition and request.status == 409 then M.same(request.response.error, word, "the error") end
  request:needs(not condition, "there is the conflict `" .. word .. "`", 409)
end

function M.needs_status(request, thing, ...) M.conflict_if(request, not M.set({ ... })[thing.status], "status") end

-- The request has this status, and emits so many events apart from followers and calls.
function M.succeeds(request, status, count)
  M.same(request.status, status, "the status")
  local found = 0
  for _, event in ipairs(request.events) do
    if not M.FOLLOWERS[event.type] and not event.type:find("^CallRequested") then found = found + 1 end
  end
  M.same(found, count or 1, "the number of events")
end

-- As `shows`, and the `optional` fields are absent unless `fields` has them.
function M.shows(request, fields, optional)
  request:shows(fields)
  M.same(request.status, 200, "the status")
  for _, name in ipairs(optional or {}) do M.same(request.response[name], fields[name], name) end
end

function M.is_between(value, low, high) return math.type(value) == "integer" and value >= low and value <= high end

function M.is_money(value) return M.is_between(value, 1, 100000) end

function M.is_name(value) return type(value) == "string" and #value <= 48 and value:find("^[%w_-]+$") ~= nil end

function M.is_text(value) return type(value) == "string" and #value <= 48 and value:find("^[%w_@.-]+$") ~= nil end

function M.is_flag(value) return value == nil or type(value) == "boolean" end

return M
