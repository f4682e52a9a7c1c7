"""Timers for keys: the data of the events by which a step asks the bus to set or cancel one."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from .events import NAME_RULE, Frame, is_name
from .invalid_keys import check_written_key

SET, CANCELLED = "$TimerSet", "$TimerCancelled"
# The end of the year 9999, in microseconds. A later time was given in the wrong unit.
TIME_MAX = 253_402_300_800_000_000


def setting(type: str, key: str, data: Any, name: str, after: float | timedelta | None, at: datetime | int | None) -> Frame:
    """Raises `ValueError` if a bus would refuse it."""
    check_written_key(key)
    _check_names(type=type, name=name)
    if after is not None and at is None:
        return {"name": name, "type": type, "after_ms": _delay_ms(after), "data": data}
    if at is not None and after is None:
        return {"name": name, "type": type, "at": _time(at), "data": data}
    raise ValueError(f"the timer {name} needs one time; give either `after` or `at`")


def cancelling(key: str, name: str) -> Frame:
    check_written_key(key)
    _check_names(name=name)
    return {"name": name}


def microseconds(delay: float | timedelta) -> int:
    seconds = delay.total_seconds() if isinstance(delay, timedelta) else float(delay)
    if not 0 <= seconds <= TIME_MAX / 1e6:
        raise ValueError(f"a delay of {seconds} s is out of range; give 0 or more seconds, to end before the year 10000")
    return round(seconds * 1e6)


def _check_names(**names: str) -> None:
    for what, name in names.items():
        if not is_name(name):
            raise ValueError(f"{name!r} cannot be the {what} of a timer; {NAME_RULE}")
        if what != "name" and name.startswith("$"):
            raise ValueError(f"{name!r} cannot be the {what} of a timer, since `$` is reserved for the bus; choose another")


def _delay_ms(after: float | timedelta) -> int:
    """A late handler may compute a delay below zero."""
    seconds = after.total_seconds() if isinstance(after, timedelta) else float(after)
    return 0 if seconds < 0 else (microseconds(seconds) + 999) // 1000


def _time(at: datetime | int) -> int:
    if isinstance(at, datetime):
        if at.utcoffset() is None:
            raise ValueError("the time of a timer has no time zone; give it one, such as `datetime.UTC`")
        at = (at - datetime.fromtimestamp(0, UTC)) // timedelta(microseconds=1)
    # A float is most likely from `time.time()`, and would be due in 1970.
    if not isinstance(at, int | Decimal) or at > TIME_MAX:
        raise ValueError(f"{at!r} is no time of a timer; give a `datetime`, or whole microseconds since 1970, before the year 10000")
    return int(max(at, 0))
