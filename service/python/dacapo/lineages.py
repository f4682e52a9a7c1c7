"""The *lineage* of an event is a name that it gets again if the steps before it run again, whatever else they emit then.
Default idempotency keys derive from it. docs/FORMATS.md has the formulas.

* Its attribute ends like the event's id, so it is void on an event to which a publisher has copied it.
* It is never forgotten. So in a log with personal fields, a call's path and own key do not count.
* The ids of a tick already derive from type and key, so only its timers and calls need a lineage.
"""

import hashlib

from .events import Draft, Event
from .ids import CALL_REQUESTED
from .schedule import SET

LINEAGE = "dacapolineage"
# How much of the id is in the attribute.
_ID_CHARS = 8


def of(event: Event) -> str | None:
    """The lineage of an event, if it has one of its own."""
    lineage, separator, end_of_id = event.attributes.get(LINEAGE, "").partition("@")
    return lineage if separator and event.id.endswith(end_of_id) else None


def assigned(service: str, cause: Event | str, events: list[Draft], *, is_personal: bool, is_tick: bool = False) -> list[Draft]:
    """A step's events with their lineages. They have their ids already. `cause` is the handled event, or a correlation."""
    if isinstance(cause, Event) and cause.type == CALL_REQUESTED + service and len(events) == 1:
        of_call = of(cause)
        return [_with_lineage(events[0], _derive(of_call))] if of_call else events
    step, named = _Step(service, parent_of(cause)), []
    for event in events:
        details = _details(event, is_personal)
        if is_tick and not details:
            named.append(event)
        else:
            named.append(_with_lineage(event, step.name(event, details)))
    return named


class _Step:
    """A step whose events are named in their order."""

    def __init__(self, service: str, parent: str) -> None:
        self._service, self._parent = service, parent
        self._places: dict[str, int] = {}

    def name(self, event: Draft, details: list[str]) -> str:
        kind = "\n".join([f"{self._parent}\n{self._service}\n{event.type}\n{event.key}", *details])
        return _derive(f"{kind}\n{self._next_place(kind)}")

    def _next_place(self, kind: str) -> int:
        place = self._places.get(kind, 0)
        self._places[kind] = place + 1
        return place


def parent_of(cause: Event | str) -> str:
    """What stands for the cause."""
    if isinstance(cause, str):
        return cause
    return of(cause) or cause.id


def _details(event: Draft, is_personal: bool) -> list[str]:
    """What tells a timer or call from the others on its key. It is empty for any other event."""
    if event.type == SET:
        match event.data:
            case {"name": str(name)}:
                return [name]
    elif event.type.startswith(CALL_REQUESTED):
        match event.data:
            case {"answer": str(answer), "call": {"request": {"method": str(method), "path": str(path), **rest}}}:
                return [answer, method] if is_personal else [answer, method, path, str(rest.get("idempotency_key", ""))]
    return []


def _derive(description: str) -> str:
    # A name that is no valid text is refused later, with its reason.
    return hashlib.sha256(description.encode(errors="replace")).hexdigest()[:32]


def _with_lineage(event: Draft, lineage: str) -> Draft:
    event.attributes = {**(event.attributes or {}), LINEAGE: f"{lineage}@{event.id[-_ID_CHARS:]}"}
    return event
