-- What Lua 5.3 and its library did otherwise, for old scripts. It runs after the prelude.
local host = ...
local error, tonumber, tostring, type = error, tonumber, tostring, type
local format, time = string.format, os.time

_VERSION = "Lua 5.3"

-- A text that is calculated with becomes a float: "10" + 1 is 11.0.
local texts = getmetatable("")
for _, name in ipairs({ "__add", "__sub", "__mul", "__div", "__mod", "__pow", "__idiv", "__unm" }) do
  local calculate = texts[name]
  texts[name] = function(a, b)
    local x, y = tonumber(a), tonumber(b)
    if x and y then return calculate(x + 0.0, y + 0.0) end
    if type(b) == "table" then return calculate(a, b) end
    error("attempt to perform arithmetic on a " .. (x and type(b) or type(a)) .. " value", 2)
  end
end

for name, calculate in pairs({
  __band = function(a, b) return a & b end,
  __bor = function(a, b) return a | b end,
  __bxor = function(a, b) return a ~ b end,
  __shl = function(a, b) return a << b end,
  __shr = function(a, b) return a >> b end,
  __bnot = function(a) return ~a end,
}) do
  texts[name] = function(a, b)
    local x, y = tonumber(a), tonumber(b)
    if not (x and y) then error("attempt to perform bitwise operation on a string value", 2) end
    return calculate(x, y)
  end
end

local random = math.random
function math.random(low, high)
  if low and not high then return random(1, low) end
  return random(low, high)
end

-- Surrogates are characters like others.
local len, codepoint, codes = utf8.len, utf8.codepoint, utf8.codes
function utf8.len(text, from, to) return len(text, from, to, true) end
function utf8.codepoint(text, from, to) return codepoint(text, from, to, true) end
function utf8.codes(text) return codes(text, true) end
utf8.charpattern = "[\0-\x7F\xC2-\xF4][\x80-\xBF]*"

local raw_load = host.load
function load(chunk, name, _, ...) return raw_load(chunk, name, "t", ...) end

local require_file = require
function require(name) return name == "json" and json or require_file(name) end

local out = { flush = function(self) return self end, setvbuf = function() return true end }
function out:write(...)
  log:info(table.concat({ ... }))
  return self
end
io = { stdout = out, stderr = out, flush = out.flush, write = function(...) return out:write(...) end }
function io.open(name) return nil, tostring(name) .. ": scripts have no files", 2 end

function os.clock() return 0.0 end
function os.difftime(later, earlier) return later - earlier + 0.0 end
function os.getenv() return nil end

local DAYS = { "Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday" }
local MONTHS = { "January", "February", "March", "April", "May", "June", "July", "August", "September", "October",
  "November", "December" }
local SHORT = { c = "%a %b %e %T %Y", D = "%m/%d/%y", x = "%D", F = "%Y-%m-%d", T = "%H:%M:%S", X = "%T", R = "%H:%M",
  r = "%I:%M:%S %p", h = "%b" }

local function date_of(seconds)
  local date = { year = 1970, month = 1, day = 1 + seconds // 86400, hour = 0, sec = seconds % 86400 }
  time(date)
  return date
end

local function two(number) return format("%02d", number) end

function os.date(form, seconds)
  form, seconds = (form or "%c"):gsub("^!", ""), seconds or time()
  local d = date_of(seconds)
  if form:sub(1, 2) == "*t" then return d end
  local since_monday = (d.wday + 5) % 7
  local thursday = date_of(seconds + (3 - since_monday) * 86400)
  local fields = {
    Y = d.year, y = two(d.year % 100), C = two(d.year // 100), m = two(d.month), d = two(d.day), e = format("%2d", d.day),
    H = two(d.hour), I = two((d.hour + 11) % 12 + 1), M = two(d.min), S = two(d.sec), p = d.hour < 12 and "AM" or "PM",
    A = DAYS[d.wday], a = DAYS[d.wday]:sub(1, 3), B = MONTHS[d.month], b = MONTHS[d.month]:sub(1, 3),
    j = format("%03d", d.yday), w = d.wday - 1, u = since_monday + 1, U = two((d.yday + 7 - d.wday) // 7),
    W = two((d.yday + 6 - since_monday) // 7), V = two((thursday.yday + 6) // 7), G = thursday.year,
    g = two(thursday.year % 100), z = "+0000", Z = "UTC", n = "\n", t = "\t", ["%"] = "%",
  }
  local function filled(text)
    return (text:gsub("%%[EO]?(.?)", function(letter)
      return fields[letter] or filled(SHORT[letter] or error("os.date does not know %" .. letter, 0))
    end))
  end
  return filled(form)
end
