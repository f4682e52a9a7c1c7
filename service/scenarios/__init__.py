"""The scenarios, one file a topic. The docstring of each is its rule in README.md."""

TOPICS = [
    "sessions",
    "deliveries",
    "handlers",
    "states",
    "guards",
    "requests",
    "results",
    "timers",
    "scheduling",
    "calls",
    "lineages",
    "refusals",
    "ages",
    "forgetting",
    "forms",
    "publishing",
    "following",
    "projections",
    "limits",
]

CAPABILITIES = {
    "client": "a program can publish, read, query and follow without being a service",
    "socket": "that program speaks over the WebSocket",
    "waiting": "handlers may wait, for a database or the network",
    "embedded": "a service is an object that the user's program puts together, starts and stops",
    "decide": "requests come as calls of `decide`",
    "routes": "requests come over HTTP routes of the instance",
    "rebuild": "an instance can be told to fold the whole log at its start",
    "decimals": "numbers of any length can be held",
    "imports": "a courier looks for the response to a call before it makes it",
    "as-of": "a handler can see its key's state as of its event",
    "tick-time": "a timer is told when its interval began",
    "listeners": "a service can handle a type without folding it",
    "demands": "a step can demand a guard or a version itself",
}
