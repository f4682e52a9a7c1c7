"""Gives the second run of a step the random bytes and the times that its first run has got, so that two runs with a UUID can be equal."""

import itertools
import os
import random
import sys
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable
from enum import IntEnum
from typing import Any

from .coroutines import module_of

# `uuid` and `secrets` get their bytes from the first two. The observer notices other sources, and these under other names.
_SOURCES: tuple[tuple[Any, str], ...] = ((os, "urandom"), (random, "_urandom"), (time, "time"), (time, "time_ns"))
_CALLERS_OF_STEPS = (f"{__package__}.observer", f"{__package__}.coroutines")


class Chance(IntEnum):
    """What a run has used of clocks and random numbers so far."""

    NONE = 0
    REPLAYED = 1
    FRESH = 2


class ReplayedChance:
    """The step's code runs within this. A value belongs to its line and callers, so a branch that one run leaves out moves no other value."""

    def __init__(self) -> None:
        self.used = Chance.NONE
        # It is true while code runs whose times and ids do not reach the step, such as that of logging.
        self.is_paused = False
        self._runs = 0
        self._thread: int | None = None
        self._values: dict[object, object] = {}
        self._calls = Counter[object]()

    def begin_run(self) -> None:
        self.used, self._runs, self._calls = Chance.NONE, self._runs + 1, Counter()

    def __enter__(self) -> None:
        self._thread, self._originals = threading.get_ident(), [getattr(module, name) for module, name in _SOURCES]
        for (module, name), original in zip(_SOURCES, self._originals):
            setattr(module, name, StandIn(self, original))

    def __exit__(self, *_: object) -> None:
        self._thread, self.is_paused = None, False
        for (module, name), original in zip(_SOURCES, self._originals):
            setattr(module, name, original)

    def value_of(self, source: Callable[..., object], arguments: tuple[object, ...]) -> object:
        if self._thread != threading.get_ident() or self.is_paused:
            return source(*arguments)
        frames = itertools.takewhile(lambda it: module_of(it[0]) not in _CALLERS_OF_STEPS, traceback.walk_stack(sys._getframe()))
        place = source, arguments, *((frame.f_code, line) for frame, line in frames if frame.f_globals.get("__package__") != __package__)
        self._calls[place] += 1
        call = place, self._calls[place]
        if self._runs == 1:
            self._values[call] = source(*arguments)
        elif self._runs > 2 or call not in self._values:
            self.used = Chance.FRESH
            return source(*arguments)
        self.used = max(self.used, Chance.REPLAYED)
        return self._values[call]


class StandIn:
    """Like the compiled function that it stands for, and unlike one in Python, it does not become a method in a class that keeps it."""

    def __init__(self, chance: ReplayedChance, source: Callable[..., object]) -> None:
        self._chance, self._source = chance, source

    def __call__(self, *arguments: object) -> object:
        return self._chance.value_of(self._source, arguments)
