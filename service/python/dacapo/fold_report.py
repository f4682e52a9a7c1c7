"""Tells the simulator what is folded, so that it can judge states. Outside a simulation there is no report."""

import collections
import dataclasses
import functools
import hashlib
import json
import os
import secrets
import sys
from collections.abc import Iterable, Mapping, Set
from datetime import date, time, timedelta
from enum import Enum
from numbers import Number
from types import SimpleNamespace
from uuid import UUID

from .events import Event
from .step_report import definition_of

VARIABLE = "DACAPO_FOLDS"
STATE_CHARS_MAX = 400
DEPTH_MAX = 100


class FoldReport:
    """Of one cache of states."""

    def __init__(self, service: str, instance: str, types: Iterable[str]) -> None:
        self._cache = secrets.randbits(48)
        self._write(kind="begun", service=service, instance=instance, types=sorted(types))

    def applied(self, event: Event, after: int, how: str, forgetting: int, state: object, fold: object) -> None:
        text = canonical(state).encode(errors="replace")
        seen = {"digest": hashlib.sha256(text).hexdigest()[:16], "state": text.decode()[:STATE_CHARS_MAX], "forgetting": forgetting}
        seen["stack"] = definition_of(fold)
        self._write(kind="applied", key=event.key, position=event.position, version=event.version, after=after, how=how, **seen)

    def dropped(self, key: str | None) -> None:
        self._write(kind="dropped", **({"key": key} if key else {}))

    def _write(self, **fields: object) -> None:
        os.write(_opened(os.environ[VARIABLE]), json.dumps({"dacapo_fold": fields | {"cache": self._cache}}).encode() + b"\n")


def report_read_model(**fields: object) -> None:
    if path := os.environ.get(VARIABLE):
        os.write(_opened(path), json.dumps({"dacapo_read_model": fields}).encode() + b"\n")


def canonical(value: object, within: tuple[int, ...] = ()) -> str:
    """A text that equal states share in all processes: without addresses, the order of sets, and what was computed lazily."""
    if value is None or isinstance(value, str | bytes | bytearray | Number | date | time | timedelta | UUID | Enum):
        return repr(value) if isinstance(value, str) else str(value)
    if id(value) in within or len(within) > DEPTH_MAX:
        return "…"
    each = functools.partial(canonical, within=(*within, id(value)))
    if isinstance(value, Mapping):
        # Reading a `defaultdict` adds its default.
        default = each(value.default_factory()) if isinstance(value, collections.defaultdict) and value.default_factory else None
        return "{" + ", ".join(sorted(f"{each(name)}: {text}" for name, item in value.items() if (text := each(item)) != default)) + "}"
    if isinstance(value, Set):
        return "{" + ", ".join(sorted(map(each, value))) + "}"
    if isinstance(value, list | tuple | collections.deque):
        return "[" + ", ".join(map(each, value)) + "]"
    return f"{type(value).__name__}({', '.join(f'{name}={each(getattr(value, name, None))}' for name in _compared(value))})"


def _compared(value: object) -> list[str]:
    """The attributes that make up an object. Private ones may be caches, and a logger or a lock is no data."""
    kind = type(value)
    if dataclasses.is_dataclass(kind):
        return [field.name for field in dataclasses.fields(kind) if field.compare and not field.name.startswith("_")]
    if callable(value) or kind is not SimpleNamespace and kind.__module__.partition(".")[0] in sys.stdlib_module_names:
        return []
    names = {*getattr(value, "__dict__", ()), *(name for base in kind.__mro__ for name in getattr(base, "__slots__", ()))}
    return sorted(it for it in names if not it.startswith("_") and not isinstance(getattr(kind, it, None), functools.cached_property))


@functools.cache
def _opened(path: str) -> int:
    return os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
