-- Routes, the checks of their bodies, and their refusals.
local web = {}

function web.between(low, high)
  return function(value) return math.type(value) == "integer" and low <= value and value <= high end
end

local function text(pattern)
  return function(value) return type(value) == "string" and #value <= 48 and value:find(pattern) ~= nil end
end

function web.maybe(check) return function(value) return value == nil or check(value) end end

function web.boolean(value) return type(value) == "boolean" end

web.name, web.address, web.cents = text("^[%w_-]+$"), text("^[%w_@.-]+$"), web.between(1, 100000)

function web.invalid(field) return HTTP_BAD_REQUEST, { error = field } end

function web.unknown(thing) return HTTP_NOT_FOUND, { error = thing } end

function web.conflict(word) return HTTP_CONFLICT, { error = word } end

function web.new_id(prefix) return ("%s%010x"):format(prefix, math.random(1 << 39)) end

-- The handler gets the parameters of the path, and a body that has passed the checks.
function web.route(method, path, checks, handler)
  bus:add_route(path, method, function(_, _, args, body)
    if type(body) ~= "table" then body = {} end
    for field, check in pairs(checks) do
      if not check(body[field]) then return web.invalid(field) end
    end
    return handler(args, body)
  end)
end

return web
