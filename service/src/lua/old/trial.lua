-- Made-up arguments and state for the trial of a script: tables that have every field that is asked for.
local hint = ...
local CORRELATION = "correlation"
local round

-- Numbers are floats, so that an integer correlation can only be the script's own.
local function anything()
  return setmetatable({}, { __index = function(fields, name)
    if type(name) ~= "string" then return nil end
    local kind = round < 4 and round // 2 + 1 or math.random(3)
    fields[name] = kind == 1 and 1.0 or kind == 2 and "1" or anything()
    return fields[name]
  end })
end

function redis.get() return round % 2 == 1 and anything() or nil end
for _, level in ipairs({ "trace", "debug", "info", "warn", "error" }) do log[level] = function() end end

local texts = getmetatable("")
for _, name in ipairs({ "__add", "__sub", "__mul", "__div", "__mod", "__idiv" }) do
  local calculate = texts[name]
  texts[name] = function(a, b)
    if a == CORRELATION or b == CORRELATION then error("it calculates with a correlation; " .. hint, 2) end
    return calculate(a, b)
  end
end

return {
  route = function(route, number)
    round = number
    route("POST", "/", setmetatable({}, { __index = function() return "1" end }), anything())
  end,
  listener = function(listener, number)
    round = number
    listener("Type", "key-1", CORRELATION, anything(), 1)
  end,
}
