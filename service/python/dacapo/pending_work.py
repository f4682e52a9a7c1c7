"""Finds the tasks, callbacks and threads that are still to run, and that refer to a step.

Python has no public list of these. So this asks the garbage collector what refers to what, which works for asyncio's loop and for uvloop.
"""

import asyncio
import concurrent.futures
import gc
import sys
import threading
import traceback
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from contextvars import Context
from dataclasses import dataclass
from types import FrameType, FunctionType, GeneratorType, ModuleType
from typing import Any

from .coroutines import chain_of, module_of

Future = asyncio.Future[Any] | concurrent.futures.Future[Any]

# The search goes from near to far, and ends after so many objects. Work that will emit has its step within a few references.
OBJECTS_MAX = 20_000
# These belong to the whole program, or are work of their own.
_BOUNDARIES = (type, ModuleType, Context, asyncio.AbstractEventLoop, asyncio.Task, threading.Thread, concurrent.futures.Executor)
_FUTURES = (asyncio.Future, concurrent.futures.Future)


@dataclass(frozen=True, slots=True)
class Work:
    """A task, a callback or a thread. `future` has its outcome, if anything has."""

    name: str
    parts: list[Any]
    future: Future | None = None


def started_on_loop(is_own: Callable[[Context], bool]) -> Iterator[Work]:
    """The other tasks and the callbacks whose context is one of these."""
    loop = asyncio.get_running_loop()
    for task in asyncio.all_tasks(loop) - {asyncio.current_task()}:
        if task and (context := _context_of(task)) is not None and is_own(context):
            code = getattr(task.get_coro(), "cr_code", None)
            # An application may keep its step in a context variable, which a library's task inherits and never reads.
            variables = [] if not code or "-packages" in code.co_filename else list(context.values())
            yield Work(f"the task {code.co_qualname if code else task.get_name()}", [*_referents(task), *variables], task)
    for handle in _handles_of(loop):
        if not handle.cancelled() and (context := _context_of(handle)) is not None and is_own(context):
            yield Work("a callback of the event loop", _referents(handle))


def started_on_threads(is_own: Callable[[Context], bool], older_threads: Collection[threading.Thread]) -> Iterator[Work]:
    """The jobs of thread pools, and the threads that are not among the older ones."""
    innermost_frames = sys._current_frames()
    for thread in threading.enumerate():
        if thread is threading.current_thread() or not (innermost := innermost_frames.get(thread.ident or 0)):
            continue
        frames = [frame for frame, _ in traceback.walk_stack(innermost)]
        if worker := next((it for it in frames if (module_of(it), it.f_code.co_name) == ("concurrent.futures.thread", "_worker")), None):
            yield from _jobs_of(worker, is_own)
        elif thread not in older_threads:
            variables = [value for frame in frames for value in list(frame.f_locals.values())]
            yield Work(f"the thread {thread.name}", [*vars(thread).values(), *variables])


def refers_to(work: Work, step: object) -> bool:
    """It does not look into the client's own objects, which know of all steps."""
    waiting, seen = deque(work.parts), set[int]()
    while waiting and len(seen) < OBJECTS_MAX:
        if (part := waiting.popleft()) is step:
            return True
        if id(part) not in seen and gc.is_tracked(part) and not issubclass(type(part), _BOUNDARIES) and not _is_of_client(type(part)):
            seen.add(id(part))
            waiting += _referents(part)
    return False


def raced_by(awaitable: Any, future: Any) -> list[Future]:
    """The futures that go on if a suspended coroutine stops waiting for them, since another was quicker or its time was up."""
    contenders, caller = [], None
    for coroutine, frame in chain_of(awaitable):
        if module_of(frame) == "asyncio.tasks":
            contenders += _contenders_in(frame, caller)
        caller = coroutine
    return [*contenders, *(it for shield in [future, *contenders] if type(shield) is asyncio.Future for it in _linked_to(shield))]


def tasks_awaited_by(awaitable: Any, future: Any) -> list[asyncio.Task[Any]]:
    """The tasks for which a suspended coroutine waits: directly, or by `gather`, `wait` or a `TaskGroup`."""
    found = [future, *getattr(future, "_children", ())]
    for _, frame in chain_of(awaitable):
        if (module_of(frame), frame.f_code.co_name) == ("asyncio.tasks", "_wait"):
            found += frame.f_locals.get("fs", ())
        elif module_of(frame) == "asyncio.taskgroups":
            found += getattr(frame.f_locals.get("self"), "_tasks", ())
    return [it for it in found if isinstance(it, asyncio.Task)]


def with_all_awaited(futures: Iterable[Future]) -> set[Future]:
    """These futures, and those that they wait for."""
    found, waiting = set[Future](), list(futures)
    while waiting:
        if (future := waiting.pop()) not in found:
            found.add(future)
            waiting += getattr(future, "_children", None) or _linked_to(future)
            if isinstance(future, asyncio.Task):
                awaited = getattr(future, "_fut_waiter", None)
                waiting += [awaited, *raced_by(future.get_coro(), awaited)] if awaited else []
    return found


def _jobs_of(worker: FrameType, is_own: Callable[[Context], bool]) -> Iterator[Work]:
    """It looks at the queue first, since the worker may take a job from there meanwhile."""
    queued = [job for part in gc.get_referents(worker.f_locals.get("work_queue")) for job in (part if type(part) is list else [part])]
    for job in [*queued, worker.f_locals.get("work_item")]:
        if isinstance(future := getattr(job, "future", None), concurrent.futures.Future) and not future.done():
            # The future by which asyncio waits for a job has callbacks in the context that started it. After a time-out it has none.
            if all(any(is_own(context) for _, context in getattr(it, "_callbacks", None) or ()) for it in _linked_to(future)):
                yield Work("a job of a thread pool", _referents(job), future)


def _contenders_in(frame: FrameType, caller: object) -> list[Future]:
    """The futures of `wait`, `wait_for` or `as_completed`, if this frame of asyncio is one of theirs."""
    match frame.f_code.co_name, frame.f_locals:
        case "_wait", {"fs": futures, "return_when": until, "timeout": timeout} if until == asyncio.FIRST_COMPLETED or timeout is not None:
            return list(futures)
        case "wait_for", {"fut": asyncio.Future() as future}:
            return [future]
        case "_wait_for_one", {"self": iterator}:
            return list(getattr(iterator, "_todo", ()))
        case "_wait_for_one", _:
            # Before Python 3.13, `as_completed` is a generator, which its caller holds.
            generators = (it for it in gc.get_referents(caller) if isinstance(it, GeneratorType) and it.__name__ == "as_completed")
            return [future for it in generators if it.gi_frame for future in it.gi_frame.f_locals.get("todo", ())]
    return []


def _linked_to(future: Future) -> list[Future]:
    """The futures that asyncio has tied to this one by a callback, as for `shield` and for a job of a thread pool."""
    callbacks = getattr(future, "_done_callbacks", None) or [callback for callback, _ in getattr(future, "_callbacks", None) or ()]
    ties = (it for it in callbacks if isinstance(it, FunctionType) and it.__qualname__.startswith(("shield.", "_chain_future.")))
    return [it for tie in ties for cell in tie.__closure__ or () for it in gc.get_referents(cell) if isinstance(it, _FUTURES) and it is not future]


def _handles_of(loop: asyncio.AbstractEventLoop) -> list[Any]:
    members = [*gc.get_referents(loop), *getattr(loop, "__dict__", {}).values()]
    queues = {id(it): it for it in members if type(it) in (list, set, deque)}
    return [it for queue in queues.values() for it in list(queue) if type(it).__name__ in ("Handle", "TimerHandle")]


def _context_of(work: object) -> Context | None:
    """Python 3.11 and uvloop do not tell it. A task refers to its own context before those of its callbacks."""
    if get_context := getattr(work, "get_context", None):
        context: Context = get_context()
        return context
    return next((it for it in gc.get_referents(work) if type(it) is Context), None)


def _referents(part: object) -> list[Any]:
    """A function and a frame also refer to their modules' variables, and a frame to its callers."""
    if type(part) is FunctionType:
        return [part.__closure__, part.__defaults__, part.__kwdefaults__]
    return [] if type(part) is FrameType else gc.get_referents(part)


def _is_of_client(kind: type) -> bool:
    return str(kind.__module__).startswith(f"{__package__}.")
