"""What the objects of a class consist of, for those classes whose objects can be copied attribute by attribute."""

import dataclasses
import functools
from types import FunctionType, MemberDescriptorType
from typing import Any, Generic, NamedTuple

# This is `Py_TPFLAGS_IMMUTABLETYPE`, which no class that is written in Python has.
_BUILT_IN_CLASS = 1 << 8


class Layout(NamedTuple):
    has_dict: bool
    slots: list[MemberDescriptorType]
    is_frozen: bool


@functools.cache
def layout_of(kind: Any) -> Layout | None:
    """`None` if a class is compiled, or has a way of its own to be copied."""
    if hasattr(kind, "__del__") or not _consists_of_attributes(kind):
        return None
    return Layout(kind.__dictoffset__ != 0, [it for it in _members(kind) if type(it) is MemberDescriptorType], _is_frozen(kind))


def _consists_of_attributes(kind: Any) -> bool:
    """Whether a class is written in Python, and leaves its copies to the defaults of Python, of dataclasses, of attrs or of pydantic."""
    if kind.__new__ is not object.__new__ or any(base.__flags__ & _BUILT_IN_CLASS for base in kind.__mro__[:-1] if base is not Generic):
        return False
    hooks = (getattr(kind, name, None) for name in ("__deepcopy__", "__reduce_ex__", "__reduce__", "__getstate__", "__setstate__"))
    return all(hook.__module__.partition(".")[0] in ("dataclasses", "attr", "pydantic") for hook in hooks if isinstance(hook, FunctionType))


def _is_frozen(kind: Any) -> bool:
    """A cached property changes a frozen object, and may return a list."""
    if any(isinstance(it, functools.cached_property) for it in _members(kind)):
        return False
    if dataclasses.is_dataclass(kind):
        return bool(getattr(vars(kind).get("__dataclass_params__"), "frozen", False))
    if hasattr(kind, "__pydantic_fields__"):
        return bool(kind.model_config.get("frozen"))
    return getattr(kind.__setattr__, "__name__", "") == "_frozen_setattrs"


def _members(kind: type) -> list[Any]:
    return [member for base in kind.__mro__ for member in vars(base).values()]
