local FIXED = false

bus:register("totals")

local function new_total() return { edition = 1, amount = 0, admitted = {} } end

local function fold(event_type, change)
  bus:add_rebuild_handler(event_type, function(_, key, _, data)
    local total = redis:get(key) or new_total()
    change(total, data)
    redis:set(key, total)
  end)
end

fold("GiftsAdmitted", function(total, data)
  for gift in pairs(data.gifts) do total.admitted[gift] = true end
end)
fold("GiftsCounted", function(total, data)
  for _, amount in pairs(data.gifts) do total.amount = total.amount + amount end
end)
fold("RecountBegun", function(total) total.edition, total.amount, total.admitted = total.edition + 1, 0, {} end)

bus:add_route("/totals/{id}", GET, function(_, _, args)
  local total = redis:get("total-" .. args.id)
  if not total then return HTTP_NOT_FOUND end
  return HTTP_OK, total
end)

bus:add_route("/totals/{id}/recount", POST, function(_, _, args, data)
  local key = "total-" .. args.id
  bus:send("RecountBegun", key, false, nil, {})
  bus:send("ReportRequested", "campaign-" .. args.id, true, nil, { to = key })
  return HTTP_ACCEPTED
end)

bus:add_event_listener("GiftsReported", function(_, key, _, data)
  local total, gifts = redis:get(key) or new_total(), {}
  for gift, amount in pairs(data.gifts) do
    if not total.admitted[gift] then gifts[gift] = amount end
  end
  if not next(gifts) then return end
  bus:send("GiftsAdmitted", key, false, nil, { gifts = gifts })
  bus:send("CountRequested", key, false, nil, { gifts = gifts, edition = total.edition })
end)

bus:add_event_listener("CountRequested", function(_, key, _, data)
  if FIXED then
    if redis:get(key).edition == data.edition then bus:send("GiftsCounted", key, false, nil, data) end
  else
    -- BUG: what was admitted before a recount is added after it, and the replay brings it again.
    bus:send("GiftsCounted", key, false, nil, data)
  end
end)
