-- Overlapping visits, each an acceptance test with about a second between its steps.
-- The file to run is this one, mocks.lua (if any) and workload.lua, concatenated.

-- Calls script(visit, id, number) for each visit. The customers take the visits in turn.
-- A step goes to `service`, unless its last argument names another.
local function visits(service, script)
  bus:workload(function(customers, operations, seconds)
    local requests, count = {}, math.max(8, operations // 8)
    for number = 1, count do
      local visit, previous = {}, nil
      local at = (number - 1 + math.random()) / count * math.max(seconds - 10, seconds / 2)

      local function step(method, path, body, to)
        table.insert(requests, { customer = (number - 1) % customers, at = at, after = previous and { previous },
          service = to or service, method = method, path = path, body = body })
        at = at + 0.8 + 0.4 * math.random()
        return #requests
      end

      function visit.get(path, to) previous = step("GET", path, nil, to) end
      function visit.post(path, body, to) previous = step("POST", path, body, to) end
      -- `after` waits for a success, so the step after a refusal names the one before that.
      function visit.refused(path, body, to) step("POST", path, body, to) end

      script(visit, "v" .. number, number)
    end
    return requests
  end)
end

local function one_of(list) return list[math.random(#list)] end

