"""Knows what a test has replaced at the moment. That may explain why a request does not repeat on the real service."""

from __future__ import annotations

from sys import _getframe
from typing import Any

from .events import around

# The names that each active patcher has replaced, by its identity.
replaced: dict[int, list[str]] = {}


def active() -> list[str]:
    return [name for names in replaced.values() for name in names]


def name_of(thing: object) -> str:
    """Asks only modules, classes and functions for their names, since a lazy object could run code."""
    is_named = any(kind.__name__ in ("module", "type", "function") for kind in type(thing).__mro__)
    return str(getattr(thing if is_named else type(thing), "__name__", ""))


def remember(patcher: object, name: str) -> None:
    # Django's own test cases guard the connections in this way.
    if name != "BaseDatabaseWrapper.ensure_connection":
        replaced.setdefault(id(patcher), []).append(name)


def forget(original: Any, patcher: object, *args: Any) -> Any:
    replaced.pop(id(patcher), None)
    return original(patcher, *args)


def patch_mock(module: Any) -> None:
    around(module._patch, "__exit__")(forget)

    @around(module._patch, "__enter__")
    def enter(original: Any, patcher: Any) -> Any:
        mock = original(patcher)
        remember(patcher, f"{name_of(patcher.target)}.{patcher.attribute}")
        return mock


def patch_monkeypatch(module: Any) -> None:
    around(module.MonkeyPatch, "undo")(forget)

    @around(module.MonkeyPatch, "setattr")
    def replace(original: Any, patcher: Any, target: object, name: object, *args: Any, **kwargs: Any) -> None:
        original(patcher, target, name, *args, **kwargs)
        # What a plugin patches serves the test's client or pytest itself, and replaces nothing of the application.
        caller = _getframe(2).f_code.co_filename
        if "/site-packages/" not in caller and "/dist-packages/" not in caller:
            remember(patcher, target if type(target) is str else f"{name_of(target)}.{name}")
