"""Reports the stores in the test's own memory from which a request gets what the test has put there.

No fixture has them, so they may explain why a request does not repeat. A library's store is watched. Any other is known only by
a credential of the request that is a key in a global of the project.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Any

from .databases import unanswered
from .events import around, emit

# Those of the latest request, and the stores that were reported for it.
credentials: list[str] = []
reported: set[tuple[str, bool]] = set()

# The long words of responses. The service issues such credentials itself when their requests are repeated.
issued: set[str] = set()


def begin_request(headers: Iterable[tuple[str, str]]) -> None:
    values = [value for name, value in headers if re.search("cookie|auth|token|key|session", name)]
    credentials[:] = re.findall(r"[\w-]{16,}", " ".join(values))
    reported.clear()
    for credential in credentials:
        if credential not in issued and (name := global_with(credential)):
            report(name, True)


def end_request(headers: Iterable[tuple[str, str]], body: bytearray) -> None:
    text = " ".join(value for _, value in headers) + " " + body[:1024].decode("latin-1")
    issued.update(set(re.findall(r"[\w-]{16,}", text)) - set(credentials))


def report(name: str, has_credential: bool) -> None:
    if (name, has_credential) not in reported:
        reported.add((name, has_credential))
        emit("memory", name=name, has_credential=has_credential)


@lru_cache(maxsize=256)
def global_with(key: str) -> str | None:
    for module, variables in globals_of_project():
        for name, value in list(variables.items()):
            # A lazy object would run code for `isinstance`, and a subclass for `in`.
            if issubclass(type(value), dict) and dict.__contains__(value, key) or type(value) is set and key in value:
                return f"{module}.{name}"
    return None


def globals_of_project() -> Iterator[tuple[str, dict[str, Any]]]:
    for name, module in list(sys.modules.items()):
        if type(module) is type(sys) and not name.startswith("dacapo_hooks"):
            file = vars(module).get("__file__")
            if isinstance(file, str) and "/lib/python" not in file and "-packages/" not in file:
                yield name, vars(module)


def watch(store: type, name: str, writers: list[str], readers: list[str]) -> None:
    """Each of these methods takes a key first."""
    seeded: set[str] = set()

    def key_of(args: tuple[Any, ...], kwargs: dict[str, Any]) -> str:
        key = args[0] if args else kwargs.get("key")
        return repr(key) if type(key) in (str, bytes, int) else ""

    def write(original: Any, instance: object, *args: Any, **kwargs: Any) -> Any:
        (seeded.discard if unanswered else seeded.add)(key_of(args, kwargs))
        return original(instance, *args, **kwargs)

    def read(original: Any, instance: object, *args: Any, **kwargs: Any) -> Any:
        found, key = original(instance, *args, **kwargs), key_of(args, kwargs)
        if unanswered and key and key in seeded and found is not None and found is not False:
            report(name, any(it in key for it in credentials))
        return found

    for method in writers:
        around(store, method)(write)
    for method in readers:
        around(store, method)(read)


def patch_django(module: Any) -> None:
    watch(module.LocMemCache, "Django's LocMemCache", ["set", "add"], ["get", "has_key", "incr"])


def patch_cachelib(module: Any) -> None:
    watch(module.SimpleCache, "cachelib's SimpleCache", ["set", "add"], ["get", "has"])


def patch_fakeredis(module: Any) -> None:
    # The class of a database has moved between private modules.
    watch(type(module.FakeServer().dbs[0]), "fakeredis", ["__setitem__"], ["__getitem__"])
