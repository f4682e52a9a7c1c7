"""The state of each key, as a fold over its events. It is only a cache: the log has all that it is made of."""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Generic, TypeVar

from .events import Event

S = TypeVar("S")

KEYS_MAX = 100_000


@dataclass(slots=True)
class Known(Generic[S]):
    """A state that has all events of its key up to a version."""

    state: S
    version: int = 0


class States(Generic[S]):
    def __init__(self, initial: Callable[[], S]) -> None:
        self.initial = initial
        self.folds: dict[str, Callable[[S, Event], S]] = {}
        self.known: OrderedDict[str, Known[S]] = OrderedDict()

    def get(self, key: str) -> Known[S]:
        return self.known.get(key) or Known(self.initial())

    def advance(self, key: str, known: Known[S], events: Iterable[Event], version: int) -> Known[S]:
        """Applies those events that a state does not have yet, and keeps it. One whose fold fails is not kept."""
        self.known.pop(key, None)
        for event in events:
            if event.version > known.version and event.type in self.folds:
                known.state = self.folds[event.type](known.state, event)
                known.version = event.version
        known.version = max(known.version, version)
        self.known[key] = known
        if len(self.known) > KEYS_MAX:
            self.known.popitem(last=False)
        return known
