"""In a campaign, a share of the steps runs again on the same reads, as after a conflict. A step that then does something else is reported.

* A step that does IO of its own runs once, since a second run would repeat that.
* The next run gets the same UUIDs and times, where they can be replayed, and must then do the same.
* What a run does after it has used another clock or random number may differ by chance. That is reported only if a number or a length in
  it changes by the same amount in each of several runs, as a counter does.
"""

import itertools
import os
import re
import time
import zlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypeVar

from . import exact, step_report
from .data import plain
from .errors import BusError, Declined
from .events import Draft, Event
from .fold_report import canonical
from .observer import Observer
from .replayed_chance import Chance, ReplayedChance

if TYPE_CHECKING:
    from .reads import Reads

T = TypeVar("T")

ONE_IN = 4
# So many random numbers rise in equal steps less than once in ten million times.
RUNS_MAX = 9
# One pause of so many seconds between the runs tells a clock from a counter.
UNEVEN_PAUSE = 0.0073219
TEXT_CHARS_MAX = 200

# Compiled code may make times and ids unseen, as for the defaults of a pydantic model. And a time-ordered id often ends with a counter.
_TIME_OR_ID = re.compile(r"\d{4}-\d\d-\d\d[T ][\d:.]+|\d\d:\d\d:[\d.]+|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-z]{16,}", re.IGNORECASE)
# A generator of time-ordered ids counts up if it gets the same time again.
_SHORT_ID = re.compile(r"(?=[\w-]*\d)[\w-]{8,}|[\w-]{20,}")
_NUMBER = re.compile(r"\d+(?:\.\d+)?")
_SIGNED_NUMBER = re.compile(rf"(?:(?<!\w)-)?{_NUMBER.pattern}")
# A number this close to the present, as a share of it, is a time. That is about three weeks.
_NEAR_NOW = 0.001

_decisions = itertools.count()


def is_chosen(event: Event | None) -> bool:
    """A replay repeats the positions of events, and the order of an instance's decisions."""
    return zlib.crc32(str(event.position if event else next(_decisions)).encode()) % ONE_IN == 0


@dataclass(frozen=True, slots=True)
class _Effect:
    """Something that a run has done. `text` continues the sentence "the step has …"."""

    text: str
    chance: Chance
    stack: step_report.Stack


class SecondRuns:
    """The runs of one step."""

    def __init__(self, service: str, function: object, reads: "Reads[Any]", *, compares_results: bool) -> None:
        self._service, self._reads, self._compares_results = service, reads, compares_results
        self._definition, self._recorded = step_report.definition_of(function), reads.record()
        self._chance = ReplayedChance()
        self._observer = Observer(self._chance)
        self._effects: list[_Effect] = []

    def observe(self, function: Callable[[T], object], step: T) -> object:
        return self._observer.call(lambda: function(step))

    def emitted(self, event: Draft) -> None:
        text = f"emitted {event.type} of {event.key} with {_shown(event.data)}"
        self._effects.append(_Effect(text, self._observer.chance, step_report.caller()))

    async def compare(self, run: Callable[[int], Awaitable[object]]) -> object:
        """Calls `run` with the number of each run. Returns or raises what the last one does."""
        runs: list[list[_Effect]] = []
        while True:
            try:
                result = await run(len(runs) + 1)
            except Exception as error:
                # Only a refusal is an outcome. Other errors fail the step, and are reported as that.
                is_compared = isinstance(error, Declined) or runs and not isinstance(error, BusError)
                if not is_compared or not self._needs_another(runs, [self._ending(_raised(error))]):
                    raise
            else:
                endings = ["emitted nothing more", *([f"returned {_shown(result)}"] if self._compares_results else [])]
                if not self._needs_another(runs, [*self._effects, *map(self._ending, endings)]):
                    return result
            self._observer, self._effects = Observer(self._chance), []

    def _ending(self, text: str) -> _Effect:
        return _Effect(text, self._observer.chance, self._definition)

    def _needs_another(self, runs: list[list[_Effect]], latest: list[_Effect]) -> bool:
        """Adds the latest run to the others, and reports a difference."""
        if self._observer.has_own_io or not self._recorded.is_complete or not self._reads.are_unchanged():
            return False
        runs.append(latest)
        if len(runs) == 1:
            self._recorded.is_replaying = True
            return True
        place = _certain_difference(runs[0], runs[1])
        if place is None:
            if (place := _place_of_counter(runs)) is None:
                return False
            if len(runs) == 3:
                time.sleep(UNEVEN_PAUSE)
            if len(runs) < RUNS_MAX:
                return True
        first, second = runs[0][place], runs[1][place]
        stack = second.stack if first.stack is self._definition else first.stack
        step_report.differed(self._service, *_excerpts(first.text, second.text), stack or self._definition)
        return False


def _certain_difference(first: list[_Effect], second: list[_Effect]) -> int | None:
    """Two runs are alike until the second gets a time or a random number of its own, so chance explains no difference before that."""
    for place, (one, other) in enumerate(zip(first, second)):
        if one.chance != Chance.NONE and other.chance == Chance.FRESH:
            break
        texts = [_without_times_and_ids(it.text) for it in (one, other)]
        if other.chance == Chance.REPLAYED:
            texts = [_SHORT_ID.sub("x", text) for text in texts]
        if texts[0] != texts[1]:
            return place
    return None


def _place_of_counter(runs: list[list[_Effect]]) -> int | None:
    """The first effect that has a number which each run changes by the same amount. That may also be the number of effects."""
    for place, effects in enumerate(zip(*runs)):
        if any(map(_is_progression, zip(*(_numbers_in(it.text) for it in effects)))):
            return place
    if _is_progression([len(run) for run in runs]):
        return next((place for place, (one, other) in enumerate(zip(*runs[:2])) if one.text.split()[:2] != other.text.split()[:2]), 0)
    return None


def _numbers_in(text: str) -> list[float]:
    """They begin with a count that grows with any list or dictionary. Each value has two, so that a random one moves none of the others."""
    numbers: list[float] = [text.count(",") - text.count("[]") - text.count("{}")]
    for value in re.split("[,:]| with ", _without_times_and_ids(text)):
        found = _SIGNED_NUMBER.findall(value) or ["0"]
        numbers += [float(found[0]), float(found[-1])]
    return numbers


def _is_progression(numbers: Sequence[float]) -> bool:
    steps = {round(later - earlier, 6) for earlier, later in itertools.pairwise(numbers)}
    return len(steps) == 1 and 0 not in steps


def _without_times_and_ids(text: str, stand_in: str = "x") -> str:
    now = time.time()

    def unless_time(number: re.Match[str]) -> str:
        is_time = any(abs(float(number[0]) / (now * unit) - 1) < _NEAR_NOW for unit in (1, 1e3))
        return stand_in if is_time else number[0]

    def unless_word(found: re.Match[str]) -> str:
        return found[0] if found[0].isalpha() else stand_in

    return _TIME_OR_ID.sub(unless_word, _NUMBER.sub(unless_time, text))


def _shown(value: object) -> str:
    """Equal values have the same text. A result need not be JSON, and may be any object."""
    try:
        return exact.dumps(plain(value), ensure_ascii=False)
    except Exception:
        return canonical(value)


def _raised(error: Exception) -> str:
    if isinstance(error, Declined):
        return f"raised Declined: {error.message} ({error.status})" + ("" if error.data is None else f" with {_shown(error.data)}")
    return f"raised {type(error).__name__}: {error}"


def _excerpts(first: str, second: str) -> tuple[str, str]:
    """Both keep their beginning, and the place at which they differ. In long texts, a time or an id would hide that place."""
    shortened = [_without_times_and_ids(it, "…") for it in (first, second)]
    if max(len(first), len(second)) > TEXT_CHARS_MAX and shortened[0] != shortened[1]:
        first, second = shortened
    head, differs_at = TEXT_CHARS_MAX // 3, len(os.path.commonprefix([first, second]))
    if differs_at > 2 * head:
        first, second = (f"{it[:head]}…{it[differs_at - head // 2 :]}" for it in (first, second))
    first, second = (it if len(it) <= TEXT_CHARS_MAX else f"{it[: TEXT_CHARS_MAX - 1]}…" for it in (first, second))
    return first.encode(errors="replace").decode(), second.encode(errors="replace").decode()
