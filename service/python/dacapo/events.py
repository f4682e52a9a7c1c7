"""Events before and after they enter the log."""

import builtins
import operator
import re
import secrets
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields, make_dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple, Self, TypeVar, cast

from .data import plain, typed, with_stand_ins

Frame = dict[str, Any]
T = TypeVar("T")

# A day in UTC, or a time with its zone.
_OWN_TIME = re.compile(r"(19|[2-9]\d)\d\d-\d\d-\d\d([T ]([01]\d|2[0-3]):\d\d(?P<seconds>:\d\d(\.\d+)?)?(Z|[+-]\d\d:[0-5]\d))?", re.IGNORECASE)
# As microseconds, a smaller number is before 1974, and more likely meant as seconds or milliseconds.
_MICROSECONDS_MIN = 10**14

NAME_BYTES_MAX = 256
NAME_RULE = f"use 1 to {NAME_BYTES_MAX} bytes without control characters"

_NAME = re.compile(r"[^\x00-\x1f\x7f-\x9f\ud800-\udfff]+")
# The fields that every event has, in the order of `Event`.
_REQUIRED = ("position", "id", "type", "key", "version", "correlation", "time", "source")
_required_of_frame, _required_of_event = operator.itemgetter(*_REQUIRED), operator.attrgetter(*_REQUIRED)


def is_name(name: object) -> bool:
    """Whether a bus takes it as a type, a key or an id."""
    if type(name) is str and name.isascii():
        return 0 < len(name) <= NAME_BYTES_MAX and name.isprintable()
    return isinstance(name, str) and _NAME.fullmatch(name) is not None and len(name.encode()) <= NAME_BYTES_MAX


def listed(names: Iterable[str]) -> list[str]:
    """One name is not taken for its letters."""
    return [names] if isinstance(names, str) and names else list(names)


def new_id() -> str:
    """A unique id. It begins with the time, which makes it cheaper to store than a random one."""
    return f"{time.time_ns() // 1000:014x}-{secrets.token_hex(8)}"


@dataclass(frozen=True, slots=True)
class NewEvent:
    """An event to publish. It enters the log once, however often it is published."""

    type: str
    key: str
    data: Any = None
    id: str = field(default_factory=new_id)
    expectation: int | None = None
    """The version that its key must have now; 0 if the key must have no event."""
    correlation: str | None = None
    causation: str | None = None
    attributes: Mapping[str, str] | None = None

    def to_frame(self, source: str | None) -> Frame:
        draft = Draft(self.type, self.key, plain(self.data), self.id, self.expectation, self.correlation, self.causation, self.attributes)
        return draft.to_frame(source)


@dataclass(slots=True)
class Draft:
    """A `NewEvent` within the client, such as one that a step has emitted. Its data is a `plain` copy, so it is not copied again."""

    type: str
    key: str
    data: Any = None
    id: str = ""
    expectation: int | None = None
    correlation: str | None = None
    causation: str | None = None
    attributes: Mapping[str, str] | None = None

    def to_frame(self, source: str | None) -> Frame:
        given = {
            "id": self.id,
            "type": self.type,
            "key": self.key,
            "expectation": self.expectation,
            "correlation": self.correlation,
            "causation": self.causation,
            "source": source,
            "data": self.data,
            "attributes": dict(self.attributes) if self.attributes else None,
        }
        return {name: value for name, value in given.items() if value is not None}


@dataclass(frozen=True, slots=True)
class Event:
    """An event in the log. `time` is in microseconds since 1970."""

    position: int
    id: str
    type: str
    key: str
    version: int
    correlation: str
    time: int
    source: str
    data: Any = None
    causation: str | None = None
    attributes: Mapping[str, str] = field(default_factory=dict)

    @staticmethod
    def of_frame(frame: Frame) -> "Event":
        return _frozen(_Unfrozen(*_required_of_frame(frame), frame.get("data"), frame.get("causation"), frame.get("attributes", {})))

    @property
    def happened(self) -> int:
        """Like `time`, but by the event's own time if it was imported with one. It is never after `time`, nor before 1970."""
        own = _own_time(self.attributes.get("time", ""))
        return self.time if own is None else max(0, min(own, self.time))

    def data_as(self, kind: "builtins.type[T]") -> T:
        """Its data as a dataclass, a pydantic model or another type. Raises `ValueError` if it does not fit.

        A forgotten value whose stand-in does not fit its type, such as a date, is `None`.
        """
        forgotten = self.attributes["forgotten"].split(",") if "forgotten" in self.attributes else []
        return cast(T, typed(with_stand_ins(self.data, forgotten), kind, "data"))

    def _with_data(self, data: Any) -> "Event":
        """Each fold needs such a copy, and `dataclasses.replace` is slow."""
        return _frozen(_Unfrozen(*_required_of_event(self), data, self.causation, dict(self.attributes)))


# A frozen dataclass sets each field by a call. So an event is built as this class, which has the same slots, in a third of the time.
_Unfrozen = make_dataclass("_Unfrozen", [it.name for it in fields(Event)], slots=True, repr=False, eq=False)


def _frozen(unfrozen: Any) -> Event:
    unfrozen.__class__ = Event
    event: Event = unfrozen
    return event


def _own_time(text: str) -> int | None:
    """Reads the attribute `time`, which may be any text. Returns `None` for a time that an import would refuse."""
    if text.isascii() and text.isdigit():
        return int(text) if int(text) >= _MICROSECONDS_MIN else None
    written = _OWN_TIME.fullmatch(text)
    if not written:
        return None
    try:
        parsed = datetime.fromisoformat(text.upper())
    except ValueError:
        return None
    own = (parsed.replace(tzinfo=parsed.tzinfo or UTC) - datetime.fromtimestamp(0, UTC)) // timedelta(microseconds=1)
    # A time before 1970 must be written in full.
    return own if own >= 0 or written["seconds"] else None


class Mark(NamedTuple):
    """What tells an event from all events of another log. It has no data, which might be personal."""

    position: int
    version: int
    time: int
    key: str
    id: str

    @classmethod
    def of(cls, event: Event) -> Self:
        return cls(event.position, event.version, event.time, event.key, event.id)


@dataclass(frozen=True, slots=True)
class Receipt:
    """Where an event is in the log, durably, and whether it was there before."""

    position: int
    version: int
    is_duplicate: bool


@dataclass(frozen=True, slots=True)
class History:
    """Events of a key, oldest first, and the key's version: what to expect when writing to it."""

    events: list[Event]
    version: int
