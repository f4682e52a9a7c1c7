"""An event loop on a thread of its own. Its sockets are served also while a handler blocks the program's loop.

A process has one such thread, while it has work for it. Several would take the interpreter's lock from each other.
"""

import asyncio
import contextlib
import os
import threading
from collections.abc import Callable, Coroutine

from .side_tasks import detached_context


def has_threads() -> bool:
    """gevent and eventlet put greenlets in their place, in which no second loop can run."""
    return threading.get_ident.__module__ == "_thread"


class SideLoop:
    """Runs `main` there, and then `ended`. Without threads, the side loop is `home`. Raises `RuntimeError` if no thread can be started."""

    def __init__(self, main: Callable[[], Coroutine[None, None, None]], ended: Callable[[asyncio.Task[None]], None] | None = None) -> None:
        self.home = asyncio.get_running_loop()
        self._thread = _thread if has_threads() else None
        self._loop = self._thread.join(self.home) if self._thread else self.home
        self._main, self._ended = main, ended

    def start(self) -> None:
        self.call(self._begin)

    def cancel(self) -> None:
        self.call(lambda: self._task.cancel())

    def call(self, work: Callable[..., object], *arguments: object) -> None:
        """Runs a function on the side loop, unless that has ended."""
        _call(self._loop, work, *arguments)

    def call_home(self, work: Callable[..., object], *arguments: object) -> None:
        """The program may have closed its loop without stopping the client. Then this does nothing."""
        _call(self.home, work, *arguments)

    def _begin(self) -> None:
        self._task = asyncio.create_task(self._main())
        self._task.add_done_callback(self._end)

    def _end(self, task: asyncio.Task[None]) -> None:
        if self._ended:
            self._ended(task)
        if self._thread:
            self._thread.leave()


class _SharedThread:
    def __init__(self) -> None:
        self._lock, self._users = threading.Lock(), 0

    def join(self, home: asyncio.AbstractEventLoop) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self._users == 0:
                # A program that has chosen uvloop gets its speed here too.
                self._loop = type(home)() if type(home).__module__ == "uvloop" else asyncio.new_event_loop()
                try:
                    threading.Thread(target=_run, args=(self._loop,), name="dacapo-sockets", daemon=True).start()
                except RuntimeError:
                    self._loop.close()
                    raise
            self._users += 1
            return self._loop

    def leave(self) -> None:
        """To be called on the thread."""
        with self._lock:
            self._users -= 1
            if self._users == 0:
                self._loop.stop()


def _run(loop: asyncio.AbstractEventLoop) -> None:
    with contextlib.closing(loop):
        loop.run_forever()
        loop.run_until_complete(loop.shutdown_asyncgens())


def _call(loop: asyncio.AbstractEventLoop, work: Callable[..., object], *arguments: object) -> None:
    try:
        loop.call_soon_threadsafe(work, *arguments, context=detached_context())
    except RuntimeError:
        if not loop.is_closed():
            raise


def _leave_thread_behind() -> None:
    global _thread
    _thread = _SharedThread()


_thread = _SharedThread()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_leave_thread_behind)
