"""Tells the simulator at which lines handlers read, emit and fail. Outside a simulation there is no report."""

import asyncio
import contextlib
import functools
import inspect
import io
import itertools
import json
import os
import sys
import traceback
import zlib
from collections.abc import Iterable
from types import CodeType, FrameType, FunctionType
from weakref import WeakKeyDictionary

from .errors import described
from .events import Event, NewEvent

PATH = os.environ.get("DACAPO_STEPS", "")
# These keep a report small.
FRAMES_MAX = 4
CALLERS_MAX = 64
ITEMS_MAX = 16
ERROR_CHARS_MAX = 400

Stack = list[dict[str, object]]

_LIBRARIES = (os.path.dirname(__file__) + os.sep, os.path.dirname(asyncio.__file__) + os.sep)
_numbers = itertools.count(1)
_followed: WeakKeyDictionary[asyncio.Task[object], Event] = WeakKeyDictionary()

# Output to a pipe is buffered, and a crash would lose what handlers have printed.
if PATH and isinstance(sys.stdout, io.TextIOWrapper):
    sys.stdout.reconfigure(line_buffering=True)


class StepReport:
    """One run of a handler or a decision. A handler is also reported when it begins, since a crash may end it."""

    def __init__(self, service: str, function: object, event: Event | None = None) -> None:
        self._reads: list[object] = []
        self._emits: list[object] = []
        self._fields = {"id": os.getpid() << 32 | next(_numbers), "service": service, "kind": "decision", "stack": definition_of(function)}
        if event:
            self._fields |= {"kind": "handler", "position": event.position}
            _write(self._fields)

    def read(self, key: str, version: int) -> None:
        if len(self._reads) < ITEMS_MAX:
            self._reads.append({"key": key, "version": version, "stack": caller()})

    def emitted(self, type: str, key: str) -> None:
        if len(self._emits) < ITEMS_MAX:
            self._emits.append({"type": type, "key": key, "stack": caller()})

    def emitted_late(self, type: str, key: str) -> None:
        """Reports an event that came after the step's end. A campaign fails for it."""
        _write({"service": self._fields["service"], "late": {"type": type, "key": key, "stack": caller()}})

    def begin_again(self) -> None:
        """Forgets a run that does not count."""
        self._reads, self._emits = [], []

    def end(self) -> None:
        _write(self._fields | {"reads": self._reads, "emits": self._emits, "has_ended": True})


def published(service: str, events: Iterable[NewEvent]) -> None:
    """Reports events that are published outside of a step."""
    if PATH:
        report = StepReport(service, None)
        for event in events:
            report.emitted(event.type, event.key)
        report.end()


def differed(service: str, first: str, second: str, stack: Stack) -> None:
    """Reports what two runs of a step have done on the same reads. A campaign fails for it."""
    _write({"service": service, "difference": {"first": first, "second": second, "stack": stack}})


def failed(service: str, kind: str, event: Event, error: BaseException, *, for_good: bool = False) -> None:
    """Reports that a `delivery` or a `read_model` has failed at an event."""
    if PATH:
        frames = [it for each in (error, error.__cause__) if each for it in traceback.walk_tb(each.__traceback__)]
        stack = _stack(reversed(frames), len(frames))
        # Deep inside of a library, the application's frames are the outermost ones.
        del stack[FRAMES_MAX : -2 * FRAMES_MAX]
        failure = {"error": described(error)[:ERROR_CHARS_MAX], "stack": stack}
        _write({"service": service, "kind": kind, "position": event.position, "failure": failure, "has_ended": for_good})


def following(service: str, event: Event) -> None:
    """Notes that the current task gets this event. If that task dies, it is reported as a read model."""
    if PATH and (task := asyncio.current_task()):
        if task not in _followed:
            task.add_done_callback(functools.partial(_report_death, service))
        _followed[task] = event


def definition_of(function: object) -> Stack:
    """Returns the line at which a function begins."""
    while isinstance(function, functools.partial):
        function = function.func
    code = getattr(_innermost(inspect.unwrap(function)), "__code__", None) if callable(function) else None
    return [_place(code, code.co_firstlineno)] if code and not code.co_filename.startswith(_LIBRARIES) else []


def caller() -> Stack:
    """Returns the lines from the call of this client outwards, up to the function that the client or the event loop has called."""
    frames = itertools.dropwhile(_is_of_library, traceback.walk_stack(sys._getframe()))
    return _stack(itertools.takewhile(lambda frame: not _is_of_library(frame), frames), CALLERS_MAX)


def _innermost(function: object) -> object:
    """Looks behind decorators without `functools.wraps`: their closure holds one function that was defined elsewhere."""
    for _ in range(CALLERS_MAX):
        if not isinstance(function, FunctionType):
            break
        scope = function.__code__.co_qualname.partition(".<locals>.")[0] + ".<locals>."
        given = [it for it in _closure(function) if isinstance(it, FunctionType) and not it.__code__.co_qualname.startswith(scope)]
        if len(given) != 1 or inspect.iscoroutinefunction(given[0]) != inspect.iscoroutinefunction(function):
            break
        function = inspect.unwrap(given[0])
    return function


def _closure(function: FunctionType) -> list[object]:
    values = []
    for cell in function.__closure__ or ():
        # A variable may have no value yet.
        with contextlib.suppress(ValueError):
            values.append(cell.cell_contents)
    return values


def _report_death(service: str, task: asyncio.Task[object]) -> None:
    # After a call of `exception()`, asyncio would not log an error that nobody awaits.
    if error := getattr(task, "_exception", None):
        failed(service, "read_model", _followed[task], error, for_good=True)


def _is_of_library(frame: tuple[FrameType, int]) -> bool:
    return frame[0].f_code.co_filename.startswith(_LIBRARIES)


def _stack(frames: Iterable[tuple[FrameType, int]], most: int) -> Stack:
    own = (_place(frame.f_code, line) for frame, line in frames if not frame.f_code.co_filename.startswith(_LIBRARIES))
    return list(itertools.islice(own, most))


def _place(code: CodeType, line: int) -> dict[str, object]:
    return {"path": code.co_filename, "line": line, "function": code.co_name}


def _write(fields: dict[str, object]) -> None:
    # A report must not change what the service does.
    with contextlib.suppress(OSError):
        file, release = _opened()
        os.write(file, json.dumps({"dacapo_step": fields | {"release": release}}, default=str).encode() + b"\n")


@functools.cache
def _opened() -> tuple[int, int]:
    """Returns the file, and a number that tells the commands of two releases apart."""
    return os.open(PATH, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600), zlib.crc32(ascii([os.getcwd(), sys.argv]).encode())
