"""Looks at a coroutine while it runs, and at what it waits for."""

import contextlib
import types
from collections.abc import Awaitable, Callable, Generator, Iterator
from typing import Any, TypeVar

T = TypeVar("T")

_NO_CONTEXT = contextlib.nullcontext()


@types.coroutine
def watched(
    awaitable: Awaitable[T], suspended: Callable[[Any, Any], None], running: contextlib.AbstractContextManager[None] = _NO_CONTEXT
) -> Generator[Any, Any, T]:
    """Awaits it, and runs its code within `running`. Whenever it waits, `suspended` gets it and the future that it waits for."""
    steps: Any = awaitable if isinstance(awaitable, types.CoroutineType | types.GeneratorType) else awaitable.__await__()
    resume, sent = steps.send, None
    while True:
        try:
            with running:
                future = resume(sent)
        except StopIteration as stop:
            result: T = stop.value
            return result
        finally:
            # An error would otherwise keep itself alive through this frame.
            sent = None
        suspended(awaitable, future)
        try:
            resume, sent = steps.send, (yield future)
        except GeneratorExit:
            steps.close()
            raise
        except BaseException as error:
            resume, sent = steps.throw, error


def chain_of(awaitable: Any) -> Iterator[tuple[Any, types.FrameType]]:
    """A suspended coroutine and those that it awaits, each with its frame, from the outermost one."""
    while frame := getattr(awaitable, "cr_frame", None) or getattr(awaitable, "gi_frame", None):
        yield awaitable, frame
        if frame.f_code is watched.__code__:
            awaitable = frame.f_locals["awaitable"]
        else:
            awaitable = getattr(awaitable, "cr_await", None) or getattr(awaitable, "gi_yieldfrom", None)


def module_of(frame: types.FrameType) -> str:
    return str(frame.f_globals.get("__name__"))
