"""The keyed fact of a public event names it by its key, so one customer fewer in its step does not change the keys of its calls.
Only places pair the versions that different services emit, so those count by their facts. docs/FORMATS.md has the formula.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from itertools import dropwhile

from . import lineages
from .events import Draft, Event
from .ids import CALL_REQUESTED, digest, mark_version, version_in, without_version

# The keyed fact, `/`, and the number of versions that share it.
KEYED_FACT = "dacapokeyedfact"


def of(event: Event, taken: Iterable[str]) -> str | None:
    """The keyed fact of an event, if it counts for a service that takes these types."""
    name, slash, versions = event.attributes.get(KEYED_FACT, "").partition("/")
    stream = without_version(event.type)
    if versions == "1" and any(other != event.type and without_version(other) == stream and version_in(other) for other in taken):
        return None
    return name if slash else None


def assigned(service: str, handled: Event, events: list[Draft]) -> list[Draft]:
    """What a handler has emitted, with keyed facts for the public events."""
    streams = _facts_by_stream(events)
    if not streams or version_in(service):
        return events
    named, places = list(events), Counter[tuple[str, str]]()
    for stream, facts in streams.items():
        for versions in dropwhile(lambda it: all(_is_on_key_of(handled, events[at]) for at in it), facts.values()):
            earliest = min((events[at] for at in versions), key=lambda event: _rank(event.type))
            subject = mark_version(earliest.key, earliest.type)
            name = digest("keyed", service, stream, lineages.parent_of(handled), subject, places[stream, subject])
            places[stream, subject] += 1
            for at in versions:
                named[at] = replace(events[at], attributes={**(events[at].attributes or {}), KEYED_FACT: f"{name}/{len(versions)}"})
    return named


def _facts_by_stream(events: list[Draft]) -> dict[str, dict[int, list[int]]]:
    """For each type without its version, and each place, the indices of the versions that stand there."""
    streams: dict[str, dict[int, list[int]]] = {}
    places: dict[str, int] = {}
    for at, event in enumerate(events):
        stream = without_version(event.type)
        if len(stream) < len(event.type) and not event.type.startswith(CALL_REQUESTED):
            place = places.get(event.type, 0)
            places[event.type] = place + 1
            streams.setdefault(stream, {}).setdefault(place, []).append(at)
    return streams


def _is_on_key_of(handled: Event, event: Draft) -> bool:
    """Whether the key is that of the handled event, alone or behind the version, as `orders.v1/cart-7` is for `cart-7`."""
    _, _, rest = mark_version(event.key, event.type).partition("\t")
    return handled.key in (event.key, rest[1:])


def _rank(type: str) -> tuple[int, str]:
    """Orders the versions of one type, with `v10` after `v9`."""
    return len(type), type
