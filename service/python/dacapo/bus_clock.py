"""The bus's wall clock, as a courier knows it. That clock has dated the calls, so only it can tell their ages.

* Each delivery says when the bus has sent it. From there, the monotonic clock counts on.
* If the courier's own wall clock shows more, either that is wrong, or the delivery is stale, as after a suspension. Where it
  matters, the courier gives the call back. A lead that is still there at its next delivery is a wrong clock.
* The bus leaves its time out of a call whose attributes are full. Then the courier's own wall clock counts.
"""

import time
from collections.abc import Mapping

DELIVERED = "dacapodelivered"
# Attributes up to this size leave room for it.
ROOMY_BYTES_MAX = 65_000
# One answer settles all questions, so further ones need not be kept.
QUESTIONS_MAX = 1024


class BusClock:
    """Times are in seconds since 1970."""

    def __init__(self) -> None:
        # The bus's time less the monotonic one.
        self._offset: float | None = None
        # By so much the own wall clock is known to be ahead.
        self._lead = 0.0
        # The positions of the calls that were given back, each with the lead that seemed to be there.
        self._questions: dict[int, float] = {}

    def hear(self, position: int, attributes: Mapping[str, str]) -> None:
        if (told := time_in(attributes, DELIVERED)) is None:
            self._offset, self._lead = None, 0
            return
        self._offset = told - time.monotonic()
        if position in self._questions:
            self._lead, self._questions = self._questions[position], {}
        self._lead = min(self._lead, time.time() - told)

    def now(self) -> float:
        return time.time() if self._offset is None else time.monotonic() + self._offset

    def at_the_latest(self) -> float:
        """The bus's time if the last delivery is stale."""
        return time.time() - self._lead

    def ask_again(self, position: int) -> None:
        """Notes that this call is given back to learn the time."""
        if len(self._questions) < QUESTIONS_MAX:
            self._questions[position] = time.time() - self.now()


def is_from_old_bus(attributes: Mapping[str, str]) -> bool:
    """Whether a delivered call lacks the bus's time, although its attributes have room for it."""
    return DELIVERED not in attributes and sum(len((name + value).encode()) for name, value in attributes.items()) <= ROOMY_BYTES_MAX


def time_in(attributes: Mapping[str, str], name: str) -> float | None:
    microseconds = attributes.get(name, "")
    return float(microseconds) / 1e6 if microseconds.isdecimal() else None
