"""What every bus refuses, however it is set up. A `Fixture` refuses the same, with the same reasons."""

import json
import re
from collections.abc import Iterator, Sequence
from decimal import Decimal
from typing import Any

from . import exact
from .errors import Refused
from .events import NAME_RULE, Event, Frame, is_name
from .invalid_keys import check_written_key
from .wire import MESSAGE_BYTES_MAX

DATA_BYTES_MAX = 1 << 20
DATA_DEPTH_MAX = 100
ATTRIBUTE_BYTES_MAX = 64 << 10
# These attributes do not count towards that limit, and have one of their own.
UNCOUNTED = ("datacontenttype", "time", "traceparent")
UNCOUNTED_BYTES_MAX = 1024
# Of events, and of guards.
BATCH_MAX = 1024
TYPES_PER_KEY_MAX = 64
PERSONS_OF_EVENT_MAX = 1000

_FIELDS = "causationid|correlationid|data|expectedversion|id|keyversion|partitionkey|recordedtime|sequence|source|specversion|type"
_ATTRIBUTE = re.compile(f"(?!(?:{_FIELDS})$)[a-z0-9]{{1,256}}")


def size_of(data: Any) -> int:
    """Its bytes as JSON. Raises `ValueError` if it has half a character, or a number beyond all floats."""
    text = exact.dumps(data, ensure_ascii=False)
    json.dumps(json.loads(text, parse_int=float), allow_nan=False)
    return len(text.encode())


def depth_of(data: Any) -> int:
    depth, level = 0, [data]
    while nested := [it for it in level if isinstance(it, dict | list)]:
        depth += 1
        level = [item for it in nested for item in (it.values() if isinstance(it, dict) else it)]
    return depth


def check_name(name: object) -> None:
    if not is_name(name):
        raise ValueError(f"a bus would refuse {name!r} as a type or key, or as an id; {NAME_RULE}")


def check_batch(events: Sequence[Frame], guards: int) -> None:
    if max(len(events), guards) > BATCH_MAX:
        raise Refused("batch_too_large", f"a step has {len(events)} events and {guards} guards, the limit of each is {BATCH_MAX}; split it")
    if len(exact.for_wire(events)) > MESSAGE_BYTES_MAX:
        raise Refused("too_large", "a message has more than 4 MiB; send fewer or smaller events at once")


def check_events(events: Sequence[Frame], log: Sequence[Event], personal: Sequence[Frame]) -> None:
    """Checks events that are to follow a log with these personal fields."""
    types = {event["key"]: {it.type for it in log if it.key == event["key"]} for event in events if is_name(event.get("key"))}
    for event in events:
        for name in (event.get("type"), event.get("key"), event["id"], *(event[it] for it in ("correlation", "causation") if it in event)):
            check_name(name)
        type, key, data = event["type"], event["key"], event.get("data")
        check_written_key(key)
        if event["id"].startswith("$") or type.startswith("$") and type not in ("$TimerSet", "$TimerCancelled"):
            raise Refused("reserved", f"{type} on {key} has a name that begins with `$`, which is reserved for the bus; choose another")
        if type not in types[key] and len(types[key]) >= TYPES_PER_KEY_MAX and type != "$TimerCancelled":
            raise Refused("too_many_types", f"the key {key} has {TYPES_PER_KEY_MAX} types of events, which is the limit; use another key")
        types[key].add(type)
        check_data(type, data)
        _check_attributes(event.get("attributes", {}))
        held = event["data"] if type == "$TimerSet" else event
        for rule in personal:
            if rule["type"] == held["type"] and "about" in rule:
                _check_persons(rule, held.get("data"))


def check_data(type: str, data: Any) -> None:
    if (size := len(exact.for_wire(data))) > DATA_BYTES_MAX:
        raise Refused("data_too_large", f"the data of {type} has {size} bytes, the limit is {DATA_BYTES_MAX}; store it elsewhere")
    if depth_of(data) > DATA_DEPTH_MAX:
        raise Refused("data_too_deep", f"the data of {type} has more than {DATA_DEPTH_MAX} levels; flatten it")
    try:
        size_of(data)
    except ValueError:
        raise Refused("data_too_deep", f"the data of {type} has half a character, or too large a number; correct it") from None


def _check_attributes(attributes: Frame) -> None:
    for name, text in attributes.items():
        if not _ATTRIBUTE.fullmatch(name) or not isinstance(text, str) or re.search(r"[\x00-\x1f\x7f-\x9f]", text):
            raise Refused("malformed", f"{name!r} cannot be an attribute, or has no plain text; put it into the data")
        if name in UNCOUNTED and len(text.encode()) > UNCOUNTED_BYTES_MAX:
            raise Refused("malformed", f"the attribute {name} has more than {UNCOUNTED_BYTES_MAX} bytes; shorten it")
    if sum(len(f"{name}{text}".encode()) for name, text in attributes.items() if name not in UNCOUNTED) > ATTRIBUTE_BYTES_MAX:
        raise Refused("malformed", f"the attributes of an event have more than {ATTRIBUTE_BYTES_MAX} bytes; put some into the data")


def _check_persons(rule: Frame, data: Any) -> None:
    if not any(list(_values_at(data, field)) for field in rule["fields"]):
        return
    ids = [it.get("id") if isinstance(it, dict) else it for it in _values_at(data, rule["about"])]
    if len(ids) > PERSONS_OF_EVENT_MAX or not all(id == "" or is_name(id) or type(id) in (int, float, Decimal) for id in ids):
        raise Refused("data_too_deep", f"the field {rule['about']} of {rule['type']} names no person; give a text, a number, or an object with an id")


def _values_at(data: Any, path: str) -> Iterator[Any]:
    """The values at the end of a path with dots, which may lead through lists."""
    if isinstance(data, list):
        for item in data:
            yield from _values_at(item, path)
    elif path and isinstance(data, dict):
        first, _, rest = path.partition(".")
        yield from _values_at(data.get(first), rest)
    elif not path and data is not None:
        yield data
