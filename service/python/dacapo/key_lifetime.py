"""When a call is too old to be sent again, since its outside forgets idempotency keys.

* The *key lifetime* counts from the commit of the first call under the key that may have taken effect: this one, an earlier one
  of its event key, or one that the bus has marked it as repeating.
* An earlier call counts unless its response is a certain refusal. Only responses of one type are read: that of the call which asks.
* A call whose request was forgotten has no idempotency key. While its effect is unknown, it counts for its correlation.
* An attempt must arrive in time, so the last one begins a timeout before, but at least half of the lifetime is used.
* The response waits twice as long for each earlier call, so a handler that asks again without end does not spin.
"""

import math
from dataclasses import dataclass, field

from .bus_clock import time_in
from .calls import Outcome
from .events import Event

# The attribute that tells the simulator and `dacapo why` the lifetime, in milliseconds.
KEY_LIFETIME = "dacapokeylifetime"
REPEATS = "dacaporepeats"
KEY_FORGOTTEN = "not sent again, since the external service may have forgotten its idempotency key"
# A call in doubt of this age is warned of if it has no key lifetime.
AGE_TO_WARN = 20 * 3600
RESPONSE_DELAY_FIRST, RESPONSE_DELAY_MAX = 0.1, 600.0
# A call that the bus has marked waits as if it had so many earlier ones, since its handler may take a new key each time.
EARLIER_CALLS_IF_MARKED = 5
# Shorter histories are read in one page.
KEPT_FROM_KEYS = 250
# Idempotency keys in all kept histories, which take about 100 MB then.
KEPT_KEYS_MAX = 250_000

# Whether the request was forgotten; its correlation if so, and else its idempotency key.
_Name = tuple[bool, str]


@dataclass(slots=True)
class History:
    """The calls of one key that may have taken effect, with their versions and times."""

    read: int = 0
    calls: dict[_Name, dict[int, float]] = field(default_factory=dict)
    unanswered: dict[str, tuple[_Name, int]] = field(default_factory=dict)

    def add(self, event: Event, call_type: str) -> None:
        self.read = event.version
        if event.type == call_type:
            name = _name_of(event)
            self.calls.setdefault(name, {})[event.version] = time_in(event.attributes, REPEATS) or event.time / 1e6
            self.unanswered[event.id] = name, event.version
        elif (call := self.unanswered.pop(event.causation or "", None)) and isinstance(event.data, dict):
            name, version = call
            effect = Outcome(event.data.get("status"), in_doubt=event.data.get("in_doubt", False)).effect
            if effect == "refused" or (effect == "done" and name[0]):
                del self.calls[name][version]

    def before(self, call: Event) -> list[float]:
        """The times of the calls that this one repeats."""
        alike = self.calls.get(_name_of(call), {}) | self.calls.get((True, call.correlation), {})
        return [time for version, time in alike.items() if version < call.version]


class Histories:
    """Long histories are kept, so that each further call of a busy key reads only what is new."""

    def __init__(self) -> None:
        self._kept: dict[tuple[str, str], History] = {}

    def take(self, call: Event) -> History:
        return self._kept.pop((call.key, call.data["answer"]), History())

    def keep(self, call: Event, history: History) -> None:
        if len(history.calls) >= KEPT_FROM_KEYS:
            self._kept[call.key, call.data["answer"]] = history
            while sum(len(it.calls) for it in self._kept.values()) > KEPT_KEYS_MAX:
                del self._kept[next(iter(self._kept))]


def first_possible_effect(call: Event, may_have_acted: bool, earlier: list[float]) -> float:
    """Infinite if there is none. Keys mean nothing in a request that only reads."""
    if call.data["call"]["request"].get("method") in ("GET", "HEAD", "OPTIONS", "TRACE"):
        return math.inf
    return min(call.time / 1e6 if may_have_acted else math.inf, time_in(call.attributes, REPEATS) or math.inf, *earlier)


def usable_part(lifetime: float, call: Event) -> float:
    return lifetime - min(float(call.data["call"]["timeout_ms"]) / 1000, lifetime / 2)


def response_delay(call: Event, earlier_calls: int) -> float:
    if REPEATS in call.attributes:
        earlier_calls = max(earlier_calls, EARLIER_CALLS_IF_MARKED)
    return min(RESPONSE_DELAY_FIRST * (2.0 ** min(earlier_calls, 20) - 1), RESPONSE_DELAY_MAX)


def flaw_of_lifetime(lifetime: float | None) -> str | None:
    if lifetime is None or (type(lifetime) in (int, float) and 0 <= lifetime < math.inf):
        return None
    return f"its key_lifetime is {lifetime!r}; give the seconds, such as 86400 for a day"


def _name_of(call: Event) -> _Name:
    match call.data:
        case {"call": {"request": {"path": path} as request}} if path:
            return False, request.get("idempotency_key", "")
    return True, call.correlation
