"""The types that other releases of a service fold, and this one does not. A key with such an event has no state.

The bus records what each release folds, and says so in its `welcome`. It disconnects the instances when that record grows.
"""

from collections.abc import Collection

from .errors import Unanswered, log
from .events import Event, Frame
from .lanes import Pause

ADVICE = "fold that type too, or name it in `retired`"
# The pause of a delivery doubles with each attempt, between these.
PAUSE_FIRST_MS, PAUSE_MAX_MS = 100, 600_000


class KeyRefused(Unanswered):
    """Another release may have the state. So a request can be repeated, and a delivery is given back."""

    def pause(self, attempt: int) -> Pause:
        return Pause(min(PAUSE_FIRST_MS << min(attempt - 1, 20), PAUSE_MAX_MS), str(self), is_untried=False)


class DroppedTypes:
    def __init__(self, service: str) -> None:
        self.types: frozenset[str] = frozenset()
        self._service = service
        self._warned_of: set[str] = set()

    def learn(self, welcome: Frame, folded: Collection[str], retired: Collection[str]) -> None:
        record = welcome.get("folded", {})
        of_others = {type for types in record.get("folds", {}).values() for type in types}
        self.types = frozenset(of_others.difference(folded, retired))
        unknown = set(record.get("unknown", ())).difference(folded, retired, self.types)
        for type in sorted(self.types - self._warned_of):
            why = "which another of its releases folds, so it refuses the keys with such events"
            log.warning("%s does not fold %s, %s; %s", self._service, type, why, ADVICE)
        for type in sorted(unknown - self._warned_of):
            why = "which a former release took; if that folded it, the states lack those events"
            log.warning("%s does not take %s, %s; %s", self._service, type, why, ADVICE)
        self._warned_of |= self.types | unknown

    def refusal(self, event: Event) -> KeyRefused:
        return KeyRefused(f"{event.key} holds {event.type}, which this release of {self._service} does not fold; {ADVICE}")
