local function total_of(event) return (event.key:gsub("^campaign", "total")) end
local function give(state, event) state.given = state.given + event.data.amount end
local function reset(state) state.total = 0 end
local function figures(state) return ("the total is %s, the gifts are %s"):format(state.total, state.given) end

local function add_gifts(state, event)
  for _, amount in pairs(event.data.gifts or {}) do state.total = state.total + amount end
end

bus:invariant("total_is_sum_of_gifts", {
  by = total_of,
  start = { given = 0, total = 0 },
  on = { GiftReceived = give, RecountBegun = reset, GiftsCounted = add_gifts },
  at_rest = function(state) assert(state.total == state.given, figures(state)) end,
})

bus:invariant("gift_received_once", {
  on = {
    GiftReceived = function(received, event)
      local gift = tostring(event.data.gift)
      assert(not received[gift], gift .. " twice")
      received[gift] = true
    end,
  },
})

bus:invariant("total_never_too_high", {
  by = total_of,
  start = { given = 0, total = 0 },
  on = {
    GiftReceived = give,
    RecountBegun = reset,
    GiftsCounted = function(state, event)
      add_gifts(state, event)
      assert(state.total <= state.given, figures(state))
    end,
  },
})

bus:invariant("recounts_complete", {
  on = {
    RecountBegun = function(state) state.is_recounting = true end,
    GiftsCounted = function(state) state.is_recounting = false end,
  },
  at_rest = function(state) assert(not state.is_recounting, "its recount never completes") end,
})
