-- Reads the table of bus:actions. Returns it as plain data without the bodies, and the function that draws a body.
local list, depth_max = ...

local OF_LIST = { service = "string", ids = "table", stories = "table" }
local OF_ACTION = {
  service = "string", makes = "string", id = "string", name = "string", after = "string",
  after_event = "table", same_customer = "boolean", weight = "number",
}

local function refuse(...) error(string.format(...), 0) end

-- Returns the named fields of a table, which may also have so many items.
local function options(given, kinds, items, what)
  local found, names = {}, {}
  for name in pairs(kinds) do names[#names + 1] = name end
  for name, value in pairs(given) do
    if kinds[name] == type(value) then
      found[name] = value
    elseif kinds[name] then
      refuse("`%s` of %s must be a %s, not a %s", name, what, kinds[name], type(value))
    elseif math.type(name) ~= "integer" or name < 1 or name > items then
      local hint = name == "body" and "; a body is the second item of its action" or ""
      refuse("%s has no option `%s`; there are: %s%s", what, name, table.concat(names, ", "), hint)
    end
  end
  return found
end

local function drawn(value, depth)
  if depth > depth_max then refuse("it is nested too deep, or contains itself") end
  if type(value) == "function" then return drawn(value(), depth + 1) end
  if type(value) ~= "table" or next(value) == nil then return value end
  local copy = {}
  for name, item in pairs(value) do copy[name] = drawn(item, depth + 1) end
  return copy
end

-- Returns the items of a table that must be a list of values of one type.
local function listed(given, kind, what)
  local found = json.list()
  for place, item in pairs(given) do
    if type(item) ~= kind or math.type(place) ~= "integer" or place < 1 or place > #given then
      refuse("%s must be a list of %ss; write stories = { { \"pay\", \"refund\" } }", what, kind)
    end
    found[place] = item
  end
  return found
end

local declared, bodies = options(list, OF_LIST, #list, "bus:actions"), {}
declared.stories = listed(declared.stories or {}, "table", "`stories`")
for place, story in ipairs(declared.stories) do declared.stories[place] = listed(story, "string", "story " .. place) end
declared.list = json.list()
for place = 1, #list do
  local row = type(list[place]) == "table" and list[place] or { list[place] }
  local method, path = tostring(row[1]):match("^(%u+) (/%S*)$")
  if not method then
    refuse("action %d begins with %s; write a method and a path, such as \"POST /orders/{order}\"", place, row[1])
  end
  local action = options(row, OF_ACTION, 2, "the action \"" .. row[1] .. "\"")
  action.method, action.path = method, path
  declared.list[place], bodies[place] = action, row[2]
end
return declared, function(place) return drawn(bodies[place], 0) end
