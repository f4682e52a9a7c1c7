"""The events of a completion as the log has them, so that an instance can fold them without a read.

A fold may look at any field. So an event is left to its delivery wherever the bus may have changed it in a way that it does not tell:

* It stores the values of a forgotten person as forgotten.
* It adds attributes to calls and timers, and to all that follows from an event from before a restore.
"""

from collections.abc import Collection, Mapping

from . import exact
from .events import Frame
from .ids import CALL_REQUESTED
from .key_lifetime import REPEATS
from .lanes import Delivery

_TRACE = ("traceparent", "tracestate", "baggage")
_MARKS_OF_RESTORE = {REPEATS, "dacapoownkeysrepeat"}
# The bus leaves out what does not fit into an event's attributes. A trace of this length always fits.
_TRACE_CHARS_MAX = 8192


def is_predictable(type: str, delivery: Delivery, personal_types: Collection[str]) -> bool:
    cause = delivery.event
    if type in personal_types or type.startswith(("$", CALL_REQUESTED)):
        return False
    # A restore gives the store a term of at least its own time in milliseconds.
    if cause.time < delivery.token["term"] * 1000 or not _MARKS_OF_RESTORE.isdisjoint(cause.attributes):
        return False
    return sum(map(len, _trace_in(cause.attributes).values())) <= _TRACE_CHARS_MAX


def as_stored(sent: Frame, produced: Frame, delivery: Delivery, source: str, numbers: exact.Numbers) -> Frame:
    """`produced` is what `completed` says of the event."""
    cause = delivery.event
    attributes = _trace_in(cause.attributes) | sent.get("attributes", {})
    stored: Frame = exact.loads(exact.dumps(sent | {"attributes": dict(sorted(attributes.items()))}), numbers)
    return stored | produced | {"source": source, "correlation": cause.correlation, "causation": cause.id}


def _trace_in(attributes: Mapping[str, str]) -> dict[str, str]:
    return {name: attributes[name] for name in _TRACE if name in attributes}
