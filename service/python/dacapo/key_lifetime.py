"""When a call is too old to be sent again, since its outside forgets idempotency keys.

* The *key lifetime* counts from the commit of the first call under the key that may have taken effect: this one, an earlier one
  of its event key, or one that the bus has marked it as repeating.
* An earlier call counts unless its response is a certain refusal. Only responses of one type are read: that of the call which asks.
* A call whose request was forgotten has no idempotency key. While its effect is unknown, it counts for its correlation.
* An attempt must arrive in time, so the last one begins a timeout before, but at least half of the lifetime is used.
* So with a key lifetime of 0, a call takes effect at most once. The bus then writes each attempt down before it begins.
* Without a key lifetime, any repeat may be too late. So a call that may have taken effect is held, until a release states one.
* The response waits twice as long for each earlier call, so a handler that asks again without end does not spin.
"""

import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from .bus_clock import time_in
from .calls import Outcome
from .client import Page
from .events import Event, Frame

# The attribute that tells the simulator and `dacapo why` the lifetime, in milliseconds.
KEY_LIFETIME = "dacapokeylifetime"
REPEATS = "dacaporepeats"
KEY_FORGOTTEN = "not sent again, since the external service may have forgotten its idempotency key"
LIFETIME_MISSING = "held, since it may have taken effect; state the external service's key lifetime"
# A lifetime from here on means for ever.
FOR_EVER = 1e10
RESPONSE_DELAY_FIRST, RESPONSE_DELAY_MAX = 0.1, 600.0
# A call that the bus has marked waits as if it had so many earlier ones, since its handler may take a new key each time.
EARLIER_CALLS_IF_MARKED = 5
# A shorter history costs little to read again.
KEPT_FROM_CALLS = 16
# Calls in all kept histories, which take about 100 MB then.
KEPT_CALLS_MAX = 250_000

# Whether the request was forgotten; its correlation if so, and else its idempotency key.
_Name = tuple[bool, str]


@dataclass(slots=True)
class History:
    """The calls of one key that may have taken effect, with their versions and times."""

    read: int = 0
    size: int = 0
    first_uses: dict[str | None, int] = field(default_factory=dict)
    """The version of the first call with each idempotency key, refused or not. A forgotten request has `None`."""
    calls: dict[_Name, dict[int, float]] = field(default_factory=dict)
    unanswered: dict[str, tuple[_Name, int]] = field(default_factory=dict)

    def add(self, event: Event, call_type: str) -> None:
        self.read = event.version
        if event.type == call_type:
            is_forgotten, key = name = _name_of(event)
            self.size += 1
            self.first_uses.setdefault(None if is_forgotten else key, event.version)
            self.calls.setdefault(name, {})[event.version] = time_in(event.attributes, REPEATS) or event.time / 1e6
            self.unanswered[event.id] = name, event.version
        elif (call := self.unanswered.pop(event.causation or "", None)) and isinstance(event.data, dict):
            name, version = call
            effect = Outcome(event.data.get("status"), in_doubt=event.data.get("in_doubt", False)).effect
            if effect == "refused" or (effect == "done" and name[0]):
                del self.calls[name][version]

    def may_have_used(self, key: str, before: int) -> bool:
        """Whether a call before this version has this idempotency key, or a forgotten one."""
        return any(self.first_uses.get(it, before) < before for it in (key, None))

    def before(self, call: Event) -> list[float]:
        """The times of the calls that this one repeats."""
        alike = self.calls.get(_name_of(call), {}) | self.calls.get((True, call.correlation), {})
        return [time for version, time in alike.items() if version < call.version]


class Histories:
    """Long histories are kept, so that each further call of a busy key reads only what is new."""

    def __init__(self, read_page: Callable[[str, int, list[str]], Awaitable[Page]]) -> None:
        self._read_page, self._size = read_page, 0
        self._kept: dict[tuple[str, str], History] = {}

    async def of(self, call: Event) -> History:
        """The history of a call's key, brought up to date. What was read is kept also if this is cancelled."""
        name = call.key, call.data["answer"]
        history = self._take(name)
        try:
            while True:
                page = await self._read_page(call.key, history.read, [call.type, call.data["answer"]])
                for event in page.events:
                    history.add(event, call.type)
                if not page.has_more:
                    return history
        finally:
            self._keep(name, history)

    def _take(self, name: tuple[str, str]) -> History:
        history = self._kept.pop(name, History())
        self._size -= history.size
        return history

    def _keep(self, name: tuple[str, str], history: History) -> None:
        if history.size >= KEPT_FROM_CALLS:
            self._kept[name] = history
            self._size += history.size
        while self._size > KEPT_CALLS_MAX:
            self._take(next(iter(self._kept)))


def first_possible_effect(call: Event, may_have_acted: bool, earlier: list[float]) -> float:
    """Infinite if there is none. Keys mean nothing in a request that only reads."""
    if only_reads(call.data["call"]):
        return math.inf
    return min(call.time / 1e6 if may_have_acted else math.inf, time_in(call.attributes, REPEATS) or math.inf, *earlier)


def only_reads(call: Frame) -> bool:
    return call["request"].get("method") in ("GET", "HEAD", "OPTIONS", "TRACE")


def usable_part(lifetime: float, call: Event) -> float:
    return lifetime - min(float(call.data["call"]["timeout_ms"]) / 1000, lifetime / 2)


def response_delay(call: Event, earlier_calls: int) -> float:
    if REPEATS in call.attributes:
        earlier_calls = max(earlier_calls, EARLIER_CALLS_IF_MARKED)
    return min(RESPONSE_DELAY_FIRST * (2.0 ** min(earlier_calls, 20) - 1), RESPONSE_DELAY_MAX)


def line_to_add(outside: str) -> str:
    return (
        f"{outside} has no key lifetime, so a call that may have taken effect is held instead of repeated; say for how many seconds it "
        f'remembers an idempotency key: `outside("{outside}", …, key_lifetime=86400)`. 0 means that it has no such keys, and 1e10 for ever'
    )


def flaw_of_lifetime(lifetime: float | None) -> str | None:
    if lifetime is None or (type(lifetime) in (int, float) and 0 <= lifetime < math.inf):
        return None
    return f"its key_lifetime is {lifetime!r}; give the seconds, such as 86400 for a day"


def _name_of(call: Event) -> _Name:
    match call.data:
        case {"call": {"request": {"path": path} as request}} if path:
            return False, request.get("idempotency_key", "")
    return True, call.correlation
