"""Writes the lines of events. Functions are bound at the import, since a test may mock them later."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from json import dumps
from os import O_APPEND, O_WRONLY, close, environ, getpid, write
from os import open as open_file
from time import sleep
from typing import Any

PATH = environ["DACAPO_TEST_EVENTS"]

notes: set[str] = set()


def emit(event: str, **fields: object) -> None:
    line = dumps({"dacapo_test": event, "worker": str(getpid()), **fields}, separators=(",", ":"))
    file = open_file(PATH, O_WRONLY | O_APPEND)
    try:
        write(file, f"{line}\n".encode())
    finally:
        close(file)


def pause() -> None:
    """Lets Dacapo read the database servers before the test goes on."""
    sleep(0.001)


def note(text: str) -> None:
    if text not in notes:
        notes.add(text)
        emit("note", text=text)


@contextmanager
def noting(consequence: str) -> Iterator[None]:
    """Turns an error of a hook into a note."""
    try:
        yield
    except Exception as error:
        note(f"{consequence}: {type(error).__name__}: {error}".splitlines()[0])


def around(owner: object, name: str) -> Callable[[Callable[..., Any]], None]:
    """Replaces a function or method by the decorated one, which gets the original as its first argument."""

    def install(wrapper: Callable[..., Any]) -> None:
        original = getattr(owner, name)

        @wraps(original)
        def replacement(*args: Any, **kwargs: Any) -> Any:
            return wrapper(original, *args, **kwargs)

        setattr(owner, name, replacement)

    return install
