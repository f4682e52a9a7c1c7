local SLOTS = 2 -- A guess: the interface does not say.

local function count(set)
  local size = 0
  for _ in pairs(set) do size = size + 1 end
  return size
end

local function task_of(event)
  local about = event.data.about
  return (about and about.pool or event.key) .. " task " .. (about or event.data).task
end

bus:workflow("tasks_end", { by = task_of, begins = "TaskSubmitted", ends = "TaskEnded" })

local function put_back(state, event)
  assert(state.status ~= "ended", event.type .. " after its end")
  state.status = nil
end

bus:invariant("task_life_cycle", {
  by = task_of,
  on = {
    TaskDeferred = put_back,
    LeaseLapsed = put_back,
    TaskLaunched = function(state)
      assert(not state.status, ("launched while %s"):format(state.status))
      state.status = "running"
    end,
    TaskEnded = function(state)
      assert(state.status ~= "ended", "ends twice")
      state.status = "ended"
    end,
  },
})

local function free(running, event) running[tostring(event.data.task)] = nil end

bus:invariant("within_the_slots", {
  on = {
    TaskEnded = free,
    TaskDeferred = free,
    LeaseLapsed = free,
    TaskLaunched = function(running, event)
      running[tostring(event.data.task)] = true
      assert(count(running) <= SLOTS, count(running) .. " tasks run")
    end,
  },
})

bus:invariant("executed_once", {
  by = task_of,
  on = {
    ExecutorAnswered = function(state, event)
      if event.call.effect ~= "done" then return end
      state.execution = state.execution or event.call.idempotency_key
      assert(state.execution == event.call.idempotency_key, "executed twice")
    end,
    TaskEnded = function(state, event) assert(event.data.status ~= "succeeded" or state.execution, "succeeded without an execution") end,
  },
})
