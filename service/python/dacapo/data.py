"""Python's types as the data of events, and back."""

import contextlib
import dataclasses
import functools
import json
from collections.abc import Mapping, Sequence, Set
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints, is_typeddict
from uuid import UUID

# In the metadata of a field that is written only while it is true. Logs hold such data without it.
ONLY_IF_SET = "dacapo.only_if_set"

_SCALARS = {str, int, float, bool, NoneType, Decimal}


@dataclasses.dataclass
class _StandIn:
    """What the log has in the place of a forgotten value. It need not fit the value's type."""

    value: Any


def plain(value: Any) -> Any:
    """A copy that has only the types of JSON, and `Decimal`."""
    if type(value) in _SCALARS:
        return value
    match value:
        # The test for a `dict` is much quicker.
        case dict() | Mapping():
            return {name if type(name) is str else _name(name): item if type(item) in _SCALARS else plain(item) for name, item in value.items()}
        case list() | tuple():
            return [plain(item) for item in value]
        case Enum() | _StandIn():
            return plain(value.value)
        case str() | int() | float() | Decimal():
            return value
        case date() | time():
            return value.isoformat()
        case timedelta():
            return value.total_seconds()
        case UUID():
            return str(value)
        case Set():
            # Each process has another order, and an event that is sent again must be the same.
            return sorted(map(plain, value), key=repr)
    if not isinstance(value, type):
        if hasattr(value, "model_dump"):
            return value.model_dump(mode="json", by_alias=True, round_trip=True)
        if dataclasses.is_dataclass(value):
            fields = (it for it in dataclasses.fields(value) if ONLY_IF_SET not in it.metadata or getattr(value, it.name))
            return {field.name: plain(getattr(value, field.name)) for field in fields}
    raise TypeError(f"JSON has no {type(value).__name__}; use a dataclass, a pydantic model, or plain values")


def with_stand_ins(value: Any, forgotten: Sequence[str]) -> Any:
    """Marks these fields for `typed`. A dot leads into an object."""
    if not forgotten:
        return value
    if "" in forgotten or not isinstance(value, dict):
        return _StandIn(value)
    paths = [field.partition(".") for field in forgotten]
    return {name: with_stand_ins(item, [rest for first, _, rest in paths if first == name]) for name, item in value.items()}


def typed(value: Any, kind: Any, place: str) -> Any:
    """The reverse of `plain`. Fields that a dataclass does not have are left out: a later release may have added them."""
    if isinstance(value, _StandIn):
        with contextlib.suppress(ValueError):
            return typed(value.value, kind, place)
        return None
    if kind in (Any, object) or type(value) is kind:
        return plain(value) if type(value) is dict else value
    origin, arguments = get_origin(kind) or kind, get_args(kind)
    if alias := getattr(kind, "__supertype__", None) or getattr(kind, "__value__", None):
        return typed(value, alias, place)
    if origin in (Union, UnionType):
        return _one_of(value, arguments, place)
    if hasattr(kind, "model_validate"):
        return _model(value, kind, place)
    if isinstance(value, dict):
        if dataclasses.is_dataclass(origin) or is_typeddict(origin):
            return _record(value, origin, place)
        if origin in (dict, Mapping):
            names, items = arguments or (Any, Any)
            return {_typed_name(name, names, place): typed(item, items, f"{place}.{name}") for name, item in value.items()}
    elif isinstance(value, list):
        if hasattr(kind, "_fields") and len(kind._fields) == len(value):
            return _record(dict(zip(kind._fields, value)), kind, place)
        is_fixed = origin is tuple and arguments and ... not in arguments
        kinds = arguments if is_fixed else (arguments[:1] or (Any,)) * len(value)
        if origin in (list, tuple, set, frozenset, Sequence, Set) and len(kinds) == len(value):
            collection = {Sequence: list, Set: set}.get(origin, origin)
            return collection(typed(item, kinds[n], f"{place}[{n}]") for n, item in enumerate(value))
    elif origin is Literal and value in arguments:
        return value
    elif (scalar := _scalar(value, kind)) is not None:
        return scalar
    # The value may be personal, so the message leaves it out.
    raise ValueError(f"{place} cannot be read as {getattr(kind, '__name__', kind)}")


def _name(name: object) -> str:
    name = plain(name)
    if isinstance(name, list | dict):
        raise TypeError("the names in an object of JSON are texts; use no collection as a key")
    return str(name) if isinstance(name, str | Decimal) else json.dumps(name)


def _typed_name(name: str, kind: Any, place: str) -> Any:
    is_number = isinstance(kind, type) and issubclass(kind, int | float)
    return typed(json.loads(name) if is_number else name, kind, f"a name in {place}")


def _one_of(value: Any, kinds: tuple[Any, ...], place: str) -> Any:
    if type(value) in kinds:
        return typed(value, type(value), place)
    reasons = []
    for kind in kinds:
        try:
            return typed(value, kind, place)
        except ValueError as error:
            reasons.append(str(error))
    raise ValueError("; ".join(reasons))


def _model(value: Any, kind: Any, place: str) -> Any:
    """pydantic says which stand-ins do not fit, and gets `None` for them."""
    try:
        return kind.model_validate(plain(value), strict=False)
    except ValueError as error:
        found = (functools.reduce(_step_into, flaw["loc"], value) for flaw in getattr(error, "errors", list)())
        unfit = [it for it in found if isinstance(it, _StandIn)]
        if not unfit:
            raise
        if all(it.value is None for it in unfit):
            raise ValueError(f"{place} has forgotten values; let the personal fields of {kind.__name__} allow None") from error
    for stand_in in unfit:
        stand_in.value = None
    return _model(value, kind, place)


def _step_into(value: Any, name: object) -> Any:
    return value.get(name) if isinstance(value, dict) else value


@functools.cache
def _fields(kind: Any) -> dict[str, Any]:
    hints = get_type_hints(kind)
    return {it.name: hints[it.name] for it in dataclasses.fields(kind) if it.init} if dataclasses.is_dataclass(kind) else hints


def _record(value: dict[str, Any], kind: Any, place: str) -> Any:
    given = {name: typed(value[name], hint, f"{place}.{name}") for name, hint in _fields(kind).items() if name in value}
    try:
        return kind(**given)
    except TypeError as error:
        raise ValueError(f"{place} cannot be read as {kind.__name__}: {error}") from None


def _scalar(value: Any, kind: Any) -> Any:
    """None if it does not fit."""
    is_text, is_number = isinstance(value, str), type(value) in (int, float, Decimal)
    try:
        if kind in (datetime, date, time) and is_text:
            return kind.fromisoformat(value)
        if kind is Decimal and (is_text or is_number):
            return Decimal(str(value))
        if kind is timedelta and is_number:
            return timedelta(seconds=float(value))
        fits = kind is UUID and is_text or is_number and (kind is float or kind is int and value == int(value))
        return kind(value) if fits or isinstance(kind, type) and issubclass(kind, Enum) else None
    except (ValueError, ArithmeticError):
        return None
