"""Observes a run of a step in a campaign: whether it does IO of its own, and whether it has used a clock or a random number yet.

It is a profile function, which Python tells of each call. So it does not matter how a function was imported.
"""

import asyncio
import random
import sys
from collections.abc import Awaitable, Callable
from io import BytesIO, StringIO
from types import FrameType
from typing import Any

from .coroutines import chain_of, module_of, watched
from .replayed_chance import Chance, ReplayedChance, StandIn

_STEP_READS = {"Step.state", "Step.states", "Step.state_at_event", "Step.state_without_copy"}
_READS = _STEP_READS | {"Service.state", "Service.states", "Service.state_unguarded"}
# These use clocks and files for themselves, and return nothing of that.
_UNOBSERVED = {"logging", "loguru", "structlog", "opentelemetry", "prometheus_client", "importlib", "warnings", "linecache"}
_IO_MODULES = {"_io", "io", "posix", "nt", "_socket", "socket", "_ssl", "ssl", "select", "_sqlite3", "sqlite3", "_posixsubprocess", "mmap"}
# Work that is handed to another thread or task may do IO there. The calls of psycopg's compiled code are not seen.
_IO_PACKAGES = {"concurrent", "multiprocessing", "queue", "psycopg"}
# The calls of uvloop are not seen either, so a step counts as starting work once it asks for the event loop.
_STARTS_WORK = {"get_running_loop", "_get_running_loop", "get_event_loop", "_get_event_loop", "start_new_thread", "start_joinable_thread"}
_HARMLESS = {"fspath", "getpid", "getcwd", "_path_normpath"}
_VARYING = {"now", "utcnow", "today", "urandom", "getrandom"}
_VARYING_MODULES = {"time", "_random", "_uuid"}
# Any other extension may be the driver of a database.
_PURE_EXTENSIONS = {"pydantic_core", "msgspec", "orjson", "ujson", "markupsafe", "regex", "numpy"}


class Observer:
    """Observes one run. The step's code runs within it."""

    def __init__(self, replayed: ReplayedChance) -> None:
        self.has_own_io, self._replayed = False, replayed
        replayed.begin_run()
        # NumPy's generators are not seen.
        self._has_varied = "numpy.random" in sys.modules
        self._unobserved: FrameType | None = None
        self._random_state: object = None

    @property
    def chance(self) -> Chance:
        """Compiled code may have called `random` unseen."""
        return Chance.FRESH if self._has_varied or self._random_state not in (None, random.getstate()) else self._replayed.used

    def call(self, function: Callable[[], object]) -> object:
        with self:
            result = function()
        if asyncio.isfuture(result):
            self._note_wait(None, result)
        return self._awaited(result) if isinstance(result, Awaitable) else result

    def __enter__(self) -> None:
        self._former_profile, self._random_state = sys.getprofile(), random.getstate()
        self._replayed.__enter__()
        sys.setprofile(self._note)

    def __exit__(self, *_: object) -> None:
        sys.setprofile(self._former_profile)
        self._replayed.__exit__()
        self._has_varied, self._random_state, self._unobserved = self.chance == Chance.FRESH, None, None

    async def _awaited(self, awaitable: Awaitable[object]) -> object:
        return await watched(awaitable, self._note_wait, self)

    def _note_wait(self, awaitable: object, future: object) -> None:
        gathered = [getattr(it, "get_coro", lambda: None)() for it in getattr(future, "_children", ())]
        is_gathering_reads = gathered and all(getattr(it, "__qualname__", "") in _STEP_READS for it in gathered)
        if not is_gathering_reads and not any(frame.f_code.co_qualname in _READS for _, frame in chain_of(awaitable)):
            self.has_own_io = True

    def _note(self, frame: FrameType, event: str, function: Any) -> None:
        if self._unobserved:
            if event == "return" and frame is self._unobserved:
                self._unobserved, self._replayed.is_paused = None, False
        elif event == "call":
            self._note_python_call(frame)
        elif event == "c_call":
            self._note_compiled_call(function)

    def _note_python_call(self, frame: FrameType) -> None:
        package, name = module_of(frame).partition(".")[0], frame.f_code.co_qualname
        is_of_step = package == __package__ and (name.startswith("Step.") or name in _READS)
        if frame.f_code is StandIn.__call__.__code__:
            self._unobserved = frame
        elif is_of_step or package in _UNOBSERVED or (package, name) == ("asyncio", "gather"):
            self._unobserved, self._replayed.is_paused = frame, True
        elif package in _IO_PACKAGES or package == "asyncio" and name.startswith("BaseEventLoop."):
            self.has_own_io = True

    def _note_compiled_call(self, function: Any) -> None:
        name, owner = function.__name__, getattr(function, "__self__", None)
        packages = _packages_of(function, owner)
        if name in _VARYING or not packages.isdisjoint(_VARYING_MODULES):
            self._has_varied = True
        elif name not in _HARMLESS and not isinstance(owner, BytesIO | StringIO) and owner is not sys.stdout and owner is not sys.stderr:
            is_foreign = not any(it in sys.stdlib_module_names or it in _PURE_EXTENSIONS for it in packages)
            self.has_own_io |= is_foreign or name in _STARTS_WORK or not packages.isdisjoint(_IO_MODULES)


def _packages_of(function: Any, owner: object) -> set[str]:
    """Those of a compiled function, or of the classes that have a compiled method."""
    if module := getattr(function, "__module__", None):
        return {module.partition(".")[0]}
    kinds = (*(owner.__mro__ if isinstance(owner, type) else ()), *type(owner).__mro__)
    return {str(kind.__module__).partition(".")[0] for kind in kinds if function.__name__ in vars(kind)} or {"builtins"}
