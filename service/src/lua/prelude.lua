-- The part of the sandbox that is easier said in Lua. It runs before any script and takes away what differs from run to
-- run: the order of `pairs`, addresses in texts, the order of equal elements in `table.sort`.
local host = ...
local error, getmetatable, type, rawget = error, getmetatable, type, rawget
local raw_pcall, raw_xpcall, raw_tostring = pcall, xpcall, tostring
local raw_resume, raw_close = coroutine.resume, coroutine.close
-- Errors of the interpreter name these functions as they are called here.
local format, find, match, gmatch, gsub = string.format, string.find, string.match, string.gmatch, string.gsub
local unpack, pack, move, ordered_keys = table.unpack, table.pack, table.move, host.keys

-- What a script catches is its own error; the end of its means, or a state that must be fetched first, goes through. Errors of
-- the host are objects, and handed on as texts, like those of Lua: scripts answer with them, and log them.
local function passed_on(ok, ...)
  host.check()
  if ok then return ok, ... end
  return ok, host.said((...))
end

function pcall(f, ...) return passed_on(raw_pcall(f, ...)) end

function xpcall(f, handler, ...)
  return passed_on(raw_xpcall(f, function(why)
    host.check()
    return handler(host.said(why))
  end, ...))
end

function coroutine.resume(...) return passed_on(raw_resume(...)) end
function coroutine.close(...) return passed_on(raw_close(...)) end

local ranks = { number = 1, string = 2, boolean = 3 }

local function less(a, b)
  local kind_a, kind_b = type(a), type(b)
  if kind_a ~= kind_b then return ranks[kind_a] < ranks[kind_b] end
  if kind_a == "boolean" then return not a and b end
  return a < b
end

-- Sorts by merging, so that equal elements keep their order.
local function merge_sort(list, n, less)
  local from, to = list, {}
  local width = 1
  while width < n do
    local at = 1
    while at <= n do
      local left, middle, right = at, at + width, at + 2 * width
      if middle > n + 1 then middle = n + 1 end
      if right > n + 1 then right = n + 1 end
      local i, j = left, middle
      for place = left, right - 1 do
        if i < middle and (j >= right or not less(from[j], from[i])) then
          to[place] = from[i]
          i = i + 1
        else
          to[place] = from[j]
          j = j + 1
        end
      end
      at = right
    end
    from, to = to, from
    width = 2 * width
  end
  if from ~= list then
    for place = 1, n do list[place] = from[place] end
  end
end

function table.sort(list, order)
  if order ~= nil and type(order) ~= "function" then error("table.sort orders by a function", 2) end
  merge_sort(list, #list, order or function(a, b) return a < b end)
end

-- As the interpreter says it, but with the line of the script, also for who catches it.
local function expect_table(t, level)
  if type(t) ~= "table" then
    error("bad argument #1 to 'for iterator' (table expected, got " .. type(t) .. ")", level + 1)
  end
end

-- A table that an invariant gets may lack fields until they are asked for. Returns its metatable.
local function complete(t)
  local metatable = getmetatable(t)
  local completing = type(metatable) == "table" and rawget(metatable, "__complete")
  if completing then completing(t) end
  return metatable
end

-- A large list of an invariant moves its items in one step, without fetching them, if it changes at its first place.
if host.is_judge then
  local insert, remove, select = table.insert, table.remove, select

  local function shift_of(list)
    local metatable = getmetatable(list)
    return type(metatable) == "table" and rawget(metatable, "__shift")
  end

  function table.insert(...)
    local list, place, item = ...
    local shift = place == 1 and select("#", ...) == 3 and shift_of(list)
    if not (shift and shift(list, 1)) then return insert(...) end
    list[1] = item
  end

  function table.remove(...)
    local list, place = ...
    local shift = place == 1 and shift_of(list)
    local first = shift and list[1]
    if shift and shift(list, -1) then return first end
    return remove(...)
  end
end

function pairs(t)
  local metatable = complete(t)
  if type(metatable) == "table" and metatable.__pairs then return metatable.__pairs(t) end
  expect_table(t, 2)
  local keys, at = ordered_keys(t), 0
  return function()
    while true do
      at = at + 1
      local key = keys[at]
      if key == nil then return nil end
      local value = rawget(t, key)
      if value ~= nil then return key, value end
    end
  end, t, nil
end

-- `next` remembers the keys of a table and where it is in them, so that a step does not look at all of them. A new walk
-- looks anew. But a large table keeps its first key while it has it: loops ask again and again whether it is empty.
local SMALL, LARGE = 16, 2000
local walks = setmetatable({}, { __mode = "k" })

local function step(t, walk, from)
  local keys = walk.keys
  for at = from, #keys do
    local value = rawget(t, keys[at])
    if value ~= nil then
      walk.at = at
      return keys[at], value
    end
  end
  return nil
end

-- A walk that stands at `after`; `first` goes before all other keys.
local function walk_after(t, after, first)
  local keys, at, has_first = ordered_keys(t), 0, false
  for place = 1, first ~= nil and #keys or 0 do
    if keys[place] == first then
      move(keys, 1, place - 1, 2)
      keys[1], at, has_first = first, 1, true
      break
    end
  end
  if after ~= nil and after ~= first then
    while at < #keys and not less(after, keys[at + 1]) do at = at + 1 end
  end
  local walk = { keys = keys, at = at, start = 1, first = first }
  walks[t] = (#keys > SMALL or has_first) and walk or nil
  return walk
end

function next(t, after)
  expect_table(t, 2)
  local metatable = after == nil and getmetatable(t)
  local finding = type(metatable) == "table" and rawget(metatable, "__first")
  local first = finding and finding(t)
  if first then return first, t[first] end
  complete(t)
  local walk = walks[t]
  if after == nil then
    if walk and #walk.keys > LARGE then
      local key, value = step(t, walk, walk.start)
      if key ~= nil then
        walk.start, walk.first, walk.is_old = walk.at, key, true
        return key, value
      end
    end
    walk = walk_after(t)
  elseif not walk then
    walk = walk_after(t, after)
  elseif walk.is_old or walk.keys[walk.at] ~= after then
    walk = walk_after(t, after, walk.first)
  end
  return step(t, walk, walk.at + 1)
end

function tostring(value)
  local kind = type(value)
  if kind == "table" or kind == "userdata" then
    local metatable = getmetatable(value)
    if type(metatable) == "table" and metatable.__tostring then return raw_tostring(value) end
    return kind
  end
  if kind == "function" or kind == "thread" then return kind end
  return raw_tostring(value)
end

function string.format(form, ...)
  for letter in gmatch(type(form) == "string" and form or "", "%%[-+ #.%d]*(.)") do
    if letter == "p" then error("%p shows an address, which differs from run to run", 2) end
  end
  local given = pack(...)
  for place = 1, given.n do
    local kind = type(given[place])
    if kind ~= "number" and kind ~= "string" and kind ~= "boolean" and kind ~= "nil" then
      given[place] = tostring(given[place])
    end
  end
  return format(form, unpack(given, 1, given.n))
end

local raw_setmetatable = setmetatable
function setmetatable(t, metatable)
  if type(metatable) == "table" and metatable.__gc ~= nil then
    error("__gc would run at a moment that differs from run to run; leave it out", 2)
  end
  return raw_setmetatable(t, metatable)
end

-- Patterns are matched inside the interpreter, where nothing counts its steps: what they may cost is bounded before.
function string.find(subject, pattern, ...)
  local from, plain = ...
  if not plain then host.bound(subject, pattern, from, 1, true) end
  return find(subject, pattern, ...)
end

function string.match(subject, pattern, ...)
  host.bound(subject, pattern, (...), 1, true)
  return match(subject, pattern, ...)
end

function string.gmatch(subject, pattern, ...)
  host.bound(subject, pattern, (...), nil, false)
  return gmatch(subject, pattern, ...)
end

function string.gsub(subject, pattern, ...)
  local _, most = ...
  host.bound(subject, pattern, 1, most, true)
  return gsub(subject, pattern, ...)
end

function print(...)
  local given = pack(...)
  for place = 1, given.n do given[place] = tostring(given[place]) end
  log:info(table.concat(given, "\t"))
end

local function absent(name, instead)
  return function() error(name .. " is not available: " .. instead, 2) end
end

load = absent("load", "a script is what its file says; use functions")
dofile = absent("dofile", "use require for a file beside the script")
loadfile = absent("loadfile", "use require for a file beside the script")
loadstring = nil
collectgarbage = function() return 0 end
string.dump = nil
math.random, math.randomseed = host.random, host.randomseed
