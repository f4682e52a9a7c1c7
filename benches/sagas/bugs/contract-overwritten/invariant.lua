-- A workspace has the custom plan for as long as its contract runs.
do
  local signed = {}
  bus:invariant("contracts_are_honoured", function(event)
    if event.type == "ContractSigned" then signed[event.key] = true end
    if event.type == "ContractEnded" then signed[event.key] = nil end
    if event.type == "PlanSet" and signed[event.key] and event.data.plan ~= "custom" then
      return false, event.key .. " has a contract, and was put on " .. event.data.plan
    end
  end)
end
