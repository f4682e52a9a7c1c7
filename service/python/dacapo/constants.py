"""The objects that a program has named, as by `OPEN = Status("open")`. It may compare a part of a state with them by `is`."""

import functools
import sys
from collections.abc import Iterator
from types import ModuleType
from typing import Any, NamedTuple

from .errors import log


class Constant(NamedTuple):
    name: str
    value: object


@functools.cache
def constants_of(kind: type) -> dict[int, Constant]:
    """Those of this class by their `id`. Only a module that knows the class is searched."""
    home = str(kind.__module__)
    known_by = kind.__name__, home.rpartition(".")[2]
    modules = (vars(it) for name, it in list(sys.modules.items()) if type(it) is ModuleType and (name == home or not vars(it).keys().isdisjoint(known_by)))
    variables = [(kind.__name__, kind), *(it for module in modules for it in list(module.items()))]
    return {id(it.value): it for name, value in variables for it in _named_in(name, value) if type(it.value) is kind}


@functools.cache
def warn_of_copy(name: str) -> None:
    log.warning("a state holds the constant %s, which can change, so a reader gets a copy for which `is` fails; make it an enum, or immutable", name)


def _named_in(name: str, value: Any) -> Iterator[Constant]:
    """A variable itself, the attributes of a class, and the items of a table such as `PLANS`."""
    yield Constant(name, value)
    if issubclass(type(value), type):
        yield from (Constant(f"{name}.{attribute}", it) for attribute, it in list(vars(value).items()))
    elif name.isupper() and type(value) in (dict, list, tuple, set, frozenset):
        yield from (Constant(f"{name}[…]", it) for it in list(value.values() if type(value) is dict else value))
