"""Copies of states, so that no reader can change what another one sees.

A copy shares the parts that are immutable, and so an immutable state is its own copy. The usual containers and classes are copied here,
since `copy.deepcopy` takes several times as long. As with that, parts that are one object stay one, and a class may define `__deepcopy__`.
"""

import copy
import functools
import gc
import itertools
import operator
import sys
import threading
import weakref
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable
from datetime import date, datetime, time, timedelta, tzinfo
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from types import BuiltinFunctionType, FunctionType, MappingProxyType, ModuleType, NoneType
from typing import Any, TypeVar, cast
from uuid import UUID

from .constants import constants_of, warn_of_copy
from .layouts import Layout, layout_of

T = TypeVar("T")

# For a smaller collection, neither remembering it nor copying its items at once saves time.
LARGE_FROM_ITEMS = 32

ImmutableParts = dict[int, Any]
"""The parts of a state that were found to be immutable, by their `id`. The key's next state mostly has the same ones."""

# The types whose values have nothing to copy. `_method_for` adds those that it meets, such as enums. A bare `object` is a marker.
_ATOMS: set[type] = {str, int, float, bool, NoneType, bytes, Decimal, date, datetime, time, timedelta, UUID, object}
_ATOMIC_BASES = (Enum, type, ModuleType, PurePath, tzinfo)
# pydantic notes in this set which fields were given. A frozen model does not change it.
_GIVEN_FIELDS = "__pydantic_fields_set__"
# They are those of the view, of the list of its referents, and of the argument of `sys.getrefcount`.
_REFERENCES_OF_VIEWED = 3


class Uncopyable(Exception):
    """A value has a part of which no independent copy can be made, such as a generator or an open file."""


def copied(value: T, immutable_parts: ImmutableParts | None = None) -> T:
    """Raises `Uncopyable`. It does not look into the `immutable_parts` of an earlier copy, and replaces them by those of this value."""
    if type(value) in _ATOMS or immutable_parts and id(value) in immutable_parts:
        return value
    if isinstance(value, dict) and type(value) is dict and _are_atoms(value.values()) and _are_atoms(value):
        return cast(T, value.copy())
    copier = _Copier(immutable_parts or {})
    try:
        result: T = copier.copy(value)
    except Exception as error:
        raise Uncopyable(str(error)) from error
    if immutable_parts is not None:
        immutable_parts.clear()
        immutable_parts.update(copier.immutable_parts)
        if result is value:
            immutable_parts[id(value)] = value
    return result


def copied_if_possible(value: T) -> T:
    """For what a function of the application has just returned. That is usually new, but it may be a constant of its module."""
    try:
        return copied(value)
    except Uncopyable:
        return value


class _Copier:
    """Makes one copy."""

    def __init__(self, former_parts: ImmutableParts) -> None:
        self.immutable_parts: ImmutableParts = {}
        self._former_parts = former_parts
        # The copies by the `id` of their originals, as `copy.deepcopy` keeps them.
        self._memo: dict[int, Any] = {}

    def copy(self, value: Any) -> Any:
        kind: Any = type(value)
        if kind in _ATOMS:
            return value
        if (identity := id(value)) in self._memo:
            return self._memo[identity]
        result = self._memo[identity] = _method_for(kind)(self, value)
        return result

    def atom(self, value: Any) -> Any:
        return value

    def mapping(self, value: Any) -> Any:
        result = self._memo[id(value)] = value.copy()
        if type(value) is defaultdict:
            result.default_factory = self.copy(value.default_factory)
        if not _are_atoms(value):
            result.clear()
            for name, item in value.items():
                result[self.copy(name)] = self.copy(item)
        elif not _are_atoms(value.values()):
            # The `update` of a `Counter` would add.
            (OrderedDict if type(value) is OrderedDict else dict).update(result, zip(value, self._copy_all(value.values())))
        return result

    def collection(self, value: Any) -> Any:
        result = self._memo[id(value)] = value.copy()
        if not _are_atoms(value):
            result.clear()
            (result.update if type(value) is set else result.extend)(self._copy_all(value))
        return result

    def frozen_collection(self, value: Any) -> Any:
        if self._has_immutable_items(value):
            return value
        base: Any = tuple if isinstance(value, tuple) else frozenset
        result = base.__new__(type(value), self._copy_all(value))
        # A cycle may have led to this value again.
        return self._memo.get(id(value), result)

    def view(self, value: Any) -> Any:
        """A `MappingProxyType` can change if anything else holds its dictionary."""
        held = gc.get_referents(value)
        is_sole_holder = sys.getrefcount(held[0]) <= _REFERENCES_OF_VIEWED
        return value if is_sole_holder and self._has_immutable_items(value) else MappingProxyType(self.copy(held[0]))

    def instance(self, value: Any, layout: Layout) -> Any:
        result = self._memo[id(value)] = object.__new__(type(value))
        is_same = layout.is_frozen
        if layout.has_dict:
            attributes = vars(value).copy()
            if not _are_atoms(attributes.values()):
                for name, part in vars(value).items():
                    attributes[name] = self.copy(part)
                    is_same = is_same and attributes[name] is part
            object.__setattr__(result, "__dict__", attributes)
        for slot in layout.slots:
            try:
                part = slot.__get__(value)
            except AttributeError:
                continue
            slot.__set__(result, own := self.copy(part))
            is_same = is_same and (own is part or slot.__name__ == _GIVEN_FIELDS)
        return value if is_same else result

    def constant(self, value: Any, name: str) -> Any:
        """No copy would equal an object that is compared by identity. So such a constant counts as frozen."""
        kind: Any = type(value)
        if layout := layout_of(kind):
            result = self.instance(value, layout._replace(is_frozen=layout.is_frozen or kind.__eq__ is object.__eq__))
        else:
            result = self.other(value)
        if result is not value:
            warn_of_copy(name)
        return result

    def frozen_struct(self, value: Any) -> Any:
        parts = (getattr(value, name) for name in value.__struct_fields__)
        return value if all(self.copy(part) is part for part in parts) else self.other(value)

    def function(self, value: Any) -> Any:
        """A function cannot be copied, so it must not lead to anything that can change."""
        parts = [cell.cell_contents for cell in value.__closure__ or ()] if isinstance(value, FunctionType) else [value.__self__]
        self._memo[id(value)] = value
        return value if all(self.copy(part) is part for part in parts) else self.refuse(value)

    def lock(self, value: Any) -> Any:
        """A lock holds no data, and a copy needs one of its own."""
        return threading.Lock() if type(value) is _LOCK else threading.RLock()

    def refuse(self, value: Any) -> Any:
        raise TypeError(f"it has a {type(value).__name__}")

    def other(self, value: Any) -> Any:
        return copy.deepcopy(value, self._memo)

    def _copy_all(self, values: Collection[Any]) -> Iterable[Any]:
        """A large state is mostly a table of flat records. Those are copied all at once, by loops of the interpreter's own."""
        if len(values) >= LARGE_FROM_ITEMS and len(kinds := set(map(type, values))) == 1:
            identities = set(map(id, values))
            if len(identities) == len(values) and self._memo.keys().isdisjoint(identities) and (records := _flat_copies(kinds.pop(), values)):
                self._memo.update(zip(map(id, values), records) if records is not values else ())
                return records
        return map(self.copy, values)

    def _has_immutable_items(self, value: Collection[Any]) -> bool:
        is_large = len(value) >= LARGE_FROM_ITEMS
        if id(value) not in self._former_parts:
            former = self._most_similar(value) if is_large else None
            for column, known in itertools.zip_longest(_columns_of(value), _columns_of(former or ()), fillvalue=()):
                # A fold mostly adds or replaces a few items, and leaves the others in their places.
                items = list(itertools.compress(column, map(operator.is_not, column, itertools.chain(known, itertools.repeat(None)))))
                if not _are_atoms(items) and not all(map(operator.is_, self._copy_all(items), items)):
                    return False
        if is_large:
            self.immutable_parts[id(value)] = value
        return True

    def _most_similar(self, value: Collection[Any]) -> Any:
        alike = (it for it in itertools.islice(self._former_parts.values(), LARGE_FROM_ITEMS) if type(it) is type(value))
        return min(alike, key=lambda it: abs(len(it) - len(value)), default=None)


_LOCK = type(threading.Lock())
_METHODS: dict[type, Callable[[_Copier, Any], Any]] = {
    **dict.fromkeys((dict, defaultdict, OrderedDict, Counter), _Copier.mapping),
    **dict.fromkeys((list, set, deque), _Copier.collection),
    **dict.fromkeys((FunctionType, BuiltinFunctionType), _Copier.function),
    **dict.fromkeys((_LOCK, type(threading.RLock())), _Copier.lock),
    frozenset: _Copier.frozen_collection,
    MappingProxyType: _Copier.view,
    weakref.ref: _Copier.refuse,
}


def _are_atoms(values: Iterable[object]) -> bool:
    return _ATOMS.issuperset(map(type, values))


def _columns_of(collection: Collection[Any]) -> list[Collection[Any]]:
    return [collection.keys(), collection.values()] if isinstance(collection, MappingProxyType) else [collection]


def _flat_copies(kind: Any, values: Collection[Any]) -> Collection[Any] | None:
    """Copies of values of one type, if they hold only atoms. Immutable ones are returned as they are."""
    if kind in _ATOMS or _method_for(kind) is _Copier.frozen_collection:
        return values if kind in _ATOMS or _are_flat(values) else None
    if kind in (dict, list, set):
        return list(map(kind.copy, values)) if _are_flat(values) else None
    if not (layout := layout_of(kind)) or (constants := constants_of(kind)) and not constants.keys().isdisjoint(map(id, values)):
        return None
    return _flat_instances(kind, layout, values)


def _flat_instances(kind: Any, layout: Layout, values: Collection[Any]) -> Collection[Any] | None:
    """It works on columns, each of which has one attribute of all objects."""
    names = [slot.__name__ for slot in layout.slots] + (["__dict__"] if layout.has_dict else [])
    try:
        columns = {name: list(map(operator.attrgetter(name), values)) for name in names}
    except AttributeError:
        return None
    containers = [name for name in names if name in ("__dict__", _GIVEN_FIELDS)]
    if not all(_are_flat(columns[name]) if name in containers else _are_atoms(columns[name]) for name in names):
        return None
    if layout.is_frozen:
        return values
    records = list(map(object.__new__, itertools.repeat(kind, len(values))))
    for name, column in columns.items():
        parts = map(type(column[0]).copy, column) if name in containers else column
        deque(map(object.__setattr__, records, itertools.repeat(name), parts), maxlen=0)
    return records


def _are_flat(containers: Collection[Any]) -> bool:
    """Whether containers of one type hold only atoms."""
    values = map(dict.values, containers) if type(next(iter(containers))) is dict else ()
    return _are_atoms(itertools.chain.from_iterable(itertools.chain(containers, values)))


@functools.cache
def _method_for(kind: Any) -> Callable[[_Copier, Any], Any]:
    if kind in _METHODS:
        return _METHODS[kind]
    if issubclass(kind, _ATOMIC_BASES):
        _ATOMS.add(kind)
        return _Copier.atom
    if issubclass(kind, tuple) and (kind is tuple or hasattr(kind, "_fields")) and not kind.__dictoffset__:
        return _Copier.frozen_collection
    if hasattr(kind, "__del__") and not hasattr(kind, "__deepcopy__"):
        # The end of a copy would release what the original still uses.
        return _Copier.refuse
    if getattr(getattr(kind, "__struct_config__", None), "frozen", False):
        return _Copier.frozen_struct
    layout, constants = layout_of(kind), constants_of(kind)

    def method(copier: _Copier, value: Any) -> Any:
        if constants and (constant := constants.get(id(value))):
            return copier.constant(value, constant.name)
        return copier.instance(value, layout) if layout else copier.other(value)

    return method
