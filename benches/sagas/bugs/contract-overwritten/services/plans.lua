local FIXED = false

bus:register("plans")

local function whole(data, field)
  local number = type(data) == "table" and type(data[field]) == "number" and math.tointeger(data[field])
  return number and number > 0 and number or nil
end

local function text(data, field)
  return type(data) == "table" and type(data[field]) == "string" and data[field] or nil
end

local function new_workspace() return { plan = "free", subscribed = "free", sequence = 0 } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local workspace = redis:get(key) or new_workspace()
    change(workspace, data)
    redis:set(key, workspace)
  end)
end

fold("SubscriptionRecorded", function(workspace, data) workspace.subscribed, workspace.sequence = data.plan, data.sequence end)
fold("ContractSigned", function(workspace) workspace.contract = true end)
fold("ContractEnded", function(workspace) workspace.contract = false end)
fold("PlanSet", function(workspace, data) workspace.plan = data.plan end)

bus:add_route("/workspaces/{id}", GET, function(_, _, args)
  local workspace = redis:get("workspace-" .. args.id)
  if not workspace then return HTTP_NOT_FOUND end
  return HTTP_OK, workspace
end)

bus:add_route("/workspaces/{id}/subscription", POST, function(_, _, args, data)
  local key = "workspace-" .. args.id
  local sequence, plan = whole(data, "sequence"), text(data, "plan")
  if not sequence or (plan ~= "free" and plan ~= "plus" and plan ~= "team") then return HTTP_BAD_REQUEST end
  bus:send("NoticeReceived", key, true, nil, { sequence = sequence, plan = plan })
  return HTTP_ACCEPTED
end)

bus:add_route("/workspaces/{id}/contract", POST, function(_, _, args, data)
  local key = "workspace-" .. args.id
  if (redis:get(key) or new_workspace()).contract then return HTTP_CONFLICT end
  bus:send("ContractSigned", key, false, nil, {})
  bus:send("PlanSet", key, false, nil, { plan = "custom" })
  return HTTP_CREATED
end)

bus:add_route("/workspaces/{id}/contract/end", POST, function(_, _, args, data)
  local key = "workspace-" .. args.id
  local workspace = redis:get(key) or new_workspace()
  if not workspace.contract then return HTTP_CONFLICT end
  bus:send("ContractEnded", key, false, nil, {})
  bus:send("PlanSet", key, false, nil, { plan = workspace.subscribed })
  return HTTP_OK
end)

bus:add_event_listener("NoticeReceived", function(_, key, _, data)
  local workspace = redis:get(key) or new_workspace()
  if data.sequence <= workspace.sequence then return end
  bus:send("SubscriptionRecorded", key, false, nil, data)
  if FIXED then
    bus:send("PlanSet", key, false, nil, { plan = workspace.contract and "custom" or data.plan })
  else
    -- BUG: a contract may have been signed before this notice is handled.
    bus:send("PlanSet", key, false, nil, { plan = data.plan })
  end
end)
