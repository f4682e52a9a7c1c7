"""Knows what a test has replaced, and which of that a request calls. That may explain why the real service does not repeat it."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR
from sys import _getframe
from types import FunctionType
from typing import Any, NamedTuple

from .events import around


class Patch(NamedTuple):
    owner: object
    attribute: str

    @property
    def name(self) -> str:
        return f"{name_of(self.owner)}.{self.attribute}"

    def value(self) -> Any:
        """Reads it without running a descriptor."""
        return getattr(self.owner, "__dict__", {}).get(self.attribute)


# Those of each active patcher, by its identity.
patches: dict[int, list[Patch]] = {}


class Watch:
    """Follows the patches during one request. A mock object counts its calls itself, and a plain function gets a spy."""

    def __init__(self) -> None:
        self.called: list[str] = []
        # Constants and objects, whose use cannot be seen.
        self.values: list[str] = []
        self.counted: list[tuple[Patch, Any, int]] = []
        self.spied: list[tuple[Patch, Any, Any]] = []

    def begin(self) -> None:
        for patch in [patch for own in patches.values() for patch in own]:
            value = patch.value()
            # With `autospec`, a function stands before the mock.
            mock: Any = vars(value).get("mock") if type(value) is FunctionType else value
            if is_mock(type(mock)):
                self.counted.append((patch, mock, len(mock.mock_calls)))
            elif type(value) is FunctionType and not value.__code__.co_flags & (CO_GENERATOR | CO_ASYNC_GENERATOR):
                spy = self.spy_on(value, patch.name)
                setattr(patch.owner, patch.attribute, spy)
                self.spied.append((patch, value, spy))
            else:
                self.values.append(patch.name)

    def end(self) -> None:
        for patch, function, spy in reversed(self.spied):
            if patch.value() is spy:
                setattr(patch.owner, patch.attribute, function)
        self.called += [patch.name for patch, mock, calls in self.counted if len(mock.mock_calls) != calls]

    def spy_on(self, function: FunctionType, name: str) -> Callable[..., Any]:
        def spy(*args: Any, **kwargs: Any) -> Any:
            self.called.append(name)
            return function(*args, **kwargs)

        async def async_spy(*args: Any, **kwargs: Any) -> Any:
            return await spy(*args, **kwargs)

        return wraps(function)(async_spy if function.__code__.co_flags & CO_COROUTINE else spy)


def is_mock(kind: type) -> bool:
    return any(base.__name__ == "NonCallableMock" for base in kind.__mro__)


def name_of(thing: object) -> str:
    """Asks only modules, classes and functions for their names, since a lazy object could run code."""
    is_named = any(kind.__name__ in ("module", "type", "function") for kind in type(thing).__mro__)
    return str(getattr(thing if is_named else type(thing), "__name__", ""))


def remember(patcher: object, patch: Patch) -> None:
    # Django's own test cases guard the connections in this way, and pytest-mock patches the classes of mocks.
    is_of_mocks = type(patch.owner) is type and is_mock(patch.owner)
    if patch.name != "BaseDatabaseWrapper.ensure_connection" and not is_of_mocks:
        patches.setdefault(id(patcher), []).append(patch)


def forget(original: Any, patcher: object, *args: Any) -> Any:
    patches.pop(id(patcher), None)
    return original(patcher, *args)


def patch_mock(module: Any) -> None:
    around(module._patch, "__exit__")(forget)

    @around(module._patch, "__enter__")
    def enter(original: Any, patcher: Any) -> Any:
        mock = original(patcher)
        remember(patcher, Patch(patcher.target, patcher.attribute))
        return mock


def patch_monkeypatch(module: Any) -> None:
    around(module.MonkeyPatch, "undo")(forget)
    installed = ("/site-packages/", "/dist-packages/", module.__file__.rpartition("_pytest/")[0])

    @around(module.MonkeyPatch, "setattr")
    def replace(original: Any, patcher: Any, *args: Any, **kwargs: Any) -> None:
        original(patcher, *args, **kwargs)
        # What a plugin patches serves the test's client or pytest itself, and replaces nothing of the application.
        caller = _getframe(2).f_code.co_filename
        if not any(folder in caller for folder in installed):
            for owner, attribute, *_ in getattr(patcher, "_setattr", [])[-1:]:
                remember(patcher, Patch(owner, attribute))
