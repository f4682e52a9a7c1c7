"""What a service consists of, whether it runs on a bus or in a test."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any, Generic

from .changes import Change
from .copies import copied_if_possible
from .data import plain
from .errors import BusError, Unreadable, described
from .events import Event, Frame
from .outside import Outside
from .step import S, Step


@dataclass(frozen=True, slots=True)
class Tick:
    """One interval of a timer. `time` is its beginning in microseconds since 1970, the same in every instance and attempt."""

    timer: str
    time: int


Fold = Callable[[S, Event], S]
Form = Callable[[Event], Any]
Handler = Callable[[Event, Step[S]], Awaitable[None] | None]
Decision = Callable[[Step[S]], object]
TickHandler = Callable[[Tick, Step[S]], Awaitable[None] | None]


@dataclass(frozen=True, slots=True)
class Timer(Generic[S]):
    every_us: int
    handler: TickHandler[S]


@dataclass(frozen=True, slots=True)
class ReadModelSpec:
    name: str
    types: list[str]
    checkpoint: Callable[[], Awaitable[str | None] | str | None]
    take: Callable[[Change], object]
    behind_max: float


@dataclass(frozen=True, slots=True)
class Definition(Generic[S]):
    name: str
    initial: Callable[[], S]
    folds: dict[str, Fold[S]] = field(default_factory=dict)
    forms: dict[str, Form] = field(default_factory=dict)
    handlers: dict[str, Handler[S]] = field(default_factory=dict)
    timers: dict[str, Timer[S]] = field(default_factory=dict)
    outsides: dict[str, Outside] = field(default_factory=dict)
    personal: list[Frame] = field(default_factory=list)
    read_models: dict[str, ReadModelSpec] = field(default_factory=dict)
    retired: list[str] = field(default_factory=list)

    def new_state(self) -> S:
        """The state of a key without events. It is a copy, since `initial` may return one object for all keys."""
        return copied_if_possible(self.initial())

    def formed(self, event: Event) -> Event:
        """An event in today's form. It is a copy, since a handler may change it, and a fold may keep it in a state that the next one changes."""
        event = event._with_data(plain(event.data))
        try:
            return event._with_data(copied_if_possible(form(event))) if (form := self.forms.get(event.type)) else event
        except Exception as error:
            raise Unreadable(
                f"{event.type} at {event.position} cannot be read by {self.name}: {described(error)}; add its older form, or "
                f"skip it on the key {event.key} with `--unreadable {event.position}`"
            ) from error

    def demand_states(self) -> None:
        if not self.folds:
            raise BusError("this service has no states; give it a `fold`")
